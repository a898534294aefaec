# docs/kubernetes.md explains the choices. values.schema.json refuses keys that are not listed here.

# The name of the service and the prefix of all others. By default the release's name, with "-blumfeld" if it lacks that.
fullnameOverride: ""

image:
  repository: blumfeld
  # By default the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of secrets.
  pullSecrets: []

brokers:
  count: 3
  # To change the size later, see docs/kubernetes.md.
  storage:
    size: 20Gi
    className: ""
  # The requests default to 500m and 512Mi for each of a pod's blumfeld.brokers, or once if that resource has a limit.
  # A lower limit also lowers the default request.
  resources: {}
  nodeSelector: {}
  tolerations: []
  topologySpreadConstraints: []
  # Replaces the default, which prefers a different Kubernetes node for each pod.
  affinity: {}
  priorityClassName: ""

controllers:
  count: 3
  # false: the first pods of the brokers are also the controllers. true: the controllers have their own pods, to which
  # the remaining keys apply. This cannot change after the installation.
  dedicated: false
  storage:
    size: 2Gi
    className: ""
  resources:
    requests:
      cpu: 100m
      memory: 256Mi
  nodeSelector: {}
  tolerations: []
  topologySpreadConstraints: []
  affinity: {}
  priorityClassName: ""

# Keys of server.properties, such as `log.retention.hours: 72`. With three or more brokers, default.replication.factor
# is 3 and min.insync.replicas is 2 unless they are set here.
settings: {}

tls:
  # A secret with tls.crt, tls.key and ca.crt. It turns on TLS for all listeners, the registry and the REST proxy.
  existingSecret: ""

auth:
  # A secret whose keys are user names and whose values are passwords, with at least `node` and `admin`. It turns on
  # authentication and ACLs.
  existingSecret: ""

# A service for each broker pod. Pod N is advertised as host:(port + N).
external:
  enabled: false
  # NodePort or LoadBalancer, which need `auth` and `tls`; or ClusterIP for `kubectl port-forward`.
  type: NodePort
  # $(POD) is the pod's name. For NodePort the default is the address of the pod's Kubernetes node.
  host: ""
  port: 30092
  # Of each service. $(POD) is the pod's name here, too.
  annotations: {}
  tls:
    # A secret with tls.crt and tls.key for external clients, such as one of an ACME issuer. Otherwise they get the
    # certificate of tls.existingSecret.
    existingSecret: ""

# Only the nodes reach the controllers, and only the release's namespace reaches the brokers, the registry and the REST
# proxy. This needs a network plug-in that enforces policies.
networkPolicy:
  enabled: true
  # Further clients, as entries of `from`: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: shop}}}.
  clients: []

# Topics to create if they do not exist: {name: orders, partitions: 6, replicas: 3, configs: {retention.ms: 86400000}}.
topics: []

# A file of `blumfeld apply`, which is applied after each installation and upgrade. Its services need `auth`.
apply:
  # A ConfigMap with the key blumfeld.yaml, and the schema files.
  configMap: ""
  # A Secret whose keys are the variables that the file names for passwords.
  existingSecret: ""
  # The steps that are confirmed, such as orders/partitions=12.
  confirm: []

registry:
  enabled: false
  count: 1
  resources: {}

# One instance, because a consumer instance lives in one process.
restProxy:
  enabled: false
  # The origins, such as https://app.example.com, whose web pages may send requests.
  allowedOrigins: []
  resources: {}

console:
  enabled: false
  readOnly: false
  # A secret with the key `token`. Without one, the console logs a random token at each start.
  existingSecret: ""
  # DNS names under which browsers reach it, other than localhost.
  hosts: []
  resources: {}

metrics:
  # Serves /metrics, /metrics/cluster, /livez and /readyz on port 9404 of each node.
  enabled: false
  # Needs the Prometheus operator.
  podMonitor:
    enabled: false
    labels: {}

# The jobs that run before and after an upgrade.
jobs:
  timeoutSeconds: 1800
  # Upgrade although a restart would stop writes, or although the cluster cannot be checked.
  allowOutage: false
  # Of the jobs, and of their pods only, such as `sidecar.istio.io/inject: "false"`.
  annotations: {}
  podAnnotations: {}
  resources: {}

# For the nodes, in the form of a pod's own fields. Variables named KAFKA_* are settings.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

# For all pods.
podLabels: {}
podAnnotations: {}
serviceAccountName: ""
# On OpenShift, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
