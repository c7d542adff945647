global:
  checkNewVersion: false
  sendAnonymousUsage: false
log:
  level: INFO
experimental:
  knative: true
entryPoints:
  web:
    address: ":{{.IngressPort}}"
    transport:
      # A model may take its time to be sent a body, and to respond.
      respondingTimeouts:
        readTimeout: 0s
  internal:
    address: ":{{.InnerIngressPort}}"
    transport:
      respondingTimeouts:
        readTimeout: 0s
providers:
  # Traefik calls an Ingress ready when it has read it. By default it would route by it up to two seconds later.
  providersThrottleDuration: 0s
  knative:
    # It waits so long between reading an Ingress and calling it ready.
    throttleDuration: 200ms
    publicEntrypoints: [web]
    publicService:
      name: traefik
      namespace: traefik
    privateEntrypoints: [internal]
    privateService:
      name: traefik-internal
      namespace: traefik
