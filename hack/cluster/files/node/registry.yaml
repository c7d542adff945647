version: 0.1
log:
  level: warn
  accesslog:
    disabled: true
storage:
  filesystem:
    rootdirectory: {{.RegistryDir}}
  delete:
    enabled: true
http:
  addr: {{.RegistryAddress}}
