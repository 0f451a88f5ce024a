# See "Run in containers" in the manual. Create the Secrets that these values name before you install.

image:
  # Build the image from the Dockerfile, and name your registry here.
  repository: quorate
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The Quorate cluster's name. It cannot be changed later.
cluster: production
# The DNS suffix of the Kubernetes cluster.
clusterDomain: cluster.local

# `nodes`, `backup`, `gateway` and `nacos` also accept these keys:
#   env        environment variables, as a map of strings; they override the chart's own
#   extraArgs  more command-line arguments
#   affinity, nodeSelector, podAnnotations, podLabels, priorityClassName, serviceAccountName, tolerations
nodes:
  replicas: 3
  # The number of pods that bootstrap the cluster. Keep it when you scale.
  bootstrapReplicas: 3
  resources:
    requests: { cpu: "2", memory: 6Gi }
    limits: { cpu: "2", memory: 6Gi }
  # Kubernetes refuses later changes. An empty class name selects the default class.
  storage: { size: 20Gi, className: "" }
  service: { type: ClusterIP, annotations: {} }
  # The DNS names by which HTTP clients reach the nodes, besides those of the Service.
  hosts: []
  env:
    # A terminating pod receives requests until every proxy has removed its endpoint.
    QUORATE_CONFIG_TIMEOUTS__SHUTDOWN_DELAY_MS: "5000"
    # These follow the container's resource limits.
    QUORATE_CONFIG_LIMITS__APPLY_THREADS: auto
    QUORATE_CONFIG_LIMITS__OBSERVER_THREADS: auto
    QUORATE_CONFIG_LIMITS__BLOCK_CACHE_BYTES: auto
    QUORATE_CONFIG_LIMITS__COMPILED_BYTES_MAX: auto
    QUORATE_CONFIG_LIMITS__PLUGIN_INSTANCES_MAX: auto
    QUORATE_CONFIG_LIMITS__PLUGIN_MEMORY_BYTES_MAX: auto

zones:
  # If true, a pod stays pending rather than unbalance the zones.
  required: false

tls:
  # The Secret with the nodes' wildcard certificate. If empty, TLS is off.
  secret: ""
  # The keys in that Secret. With cert-manager, they are tls.crt, tls.key and ca.crt.
  certificate: node-1.pem
  key: node-1.key
  authorities: authorities.pem
  # Who may connect without TLS. A running cluster goes through everybody, clients and nobody.
  plain: nobody

# Runs `quorate backup run` for the whole cluster.
backup:
  enabled: false
  # Set one of these: an s3://, gs:// or az:// URL, or an existing PersistentVolumeClaim.
  url: ""
  claim: ""
  # Required: a Secret with the archive's encryption key under `key`.
  keySecret: ""
  # A URL needs one of these: a Secret with a credentials file under `credentials`, or the pod's cloud identity.
  credentialsSecret: ""
  workloadIdentity: false
  # A Secret with a token of the role backup under `token`.
  tokenSecret: ""
  every: 6h
  # If empty, no backup is ever deleted.
  keep: 30d
  continuous: true
  resources:
    requests: { cpu: 100m, memory: 256Mi }

# Runs `quorate gateway`, which delivers webhooks and makes the HTTP calls of plugins.
gateway:
  enabled: false
  # Required: the text of gateway.toml.
  config: ""
  # A Secret with the files that the configuration names, as `../secrets/KEY`.
  filesSecret: ""
  # A Secret with a token of the role gateway under `token`.
  tokenSecret: ""
  resources:
    requests: { cpu: 100m, memory: 128Mi }

# Runs `quorate-nacos`, the gateway for Nacos clients.
nacos:
  enabled: false
  replicas: 2
  tenant: nacos
  # A Secret with the gateway's token under `token`.
  tokenSecret: ""
  # The networks in which the gateway may run health checks, such as 10.0.0.0/8.
  checkNetworks: []
  # Each gateway's cache, from which it answers if it restarts while the cluster has no quorum.
  storage: { size: 2Gi, className: "" }
  service: { type: ClusterIP, annotations: {} }
  dns:
    # Answers on port 53 of the Service RELEASE-nacos-dns, without authentication.
    enabled: false
    service: { type: ClusterIP, annotations: {} }
    domain: nacos
    namespaces: [public]
  resources:
    requests: { cpu: 500m, memory: 512Mi }

# Creates resources for the Prometheus Operator.
prometheus:
  enabled: false
  # The alerting rules do not distinguish clusters, so enable them in one release per Prometheus.
  rules: true
  interval: 15s
  # The labels by which your Prometheus selects PodMonitors and PrometheusRules.
  labels: {}
  # A Secret with a token of the role operator under `token`.
  tokenSecret: ""
