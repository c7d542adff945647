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
      # No timeout: uploading a request body and running a model can both be slow.
      respondingTimeouts:
        readTimeout: 0s
  internal:
    address: ":{{.InternalIngressPort}}"
    transport:
      respondingTimeouts:
        readTimeout: 0s
providers:
  # Traefik marks an Ingress as ready once it has read it. With the default
  # throttle, the routes would take effect up to two seconds later.
  providersThrottleDuration: 0s
  knative:
    # The delay between reading an Ingress and marking it as ready.
    throttleDuration: 200ms
    publicEntrypoints: [web]
    publicService:
      name: traefik
      namespace: traefik
    privateEntrypoints: [internal]
    privateService:
      name: traefik-internal
      namespace: traefik
