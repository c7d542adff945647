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
  # With the default throttle, routes would take up to two seconds longer to become ready.
  providersThrottleDuration: 0s
  knative:
    # Each change of any Service would otherwise rebuild all routes.
    throttleDuration: 200ms
    publicEntrypoints: [web]
    publicService:
      name: traefik
      namespace: traefik
    privateEntrypoints: [internal]
    privateService:
      name: traefik-internal
      namespace: traefik
