{{- $values := .Values.nacos }}
{{- if $values.enabled }}
{{- $name := print .Release.Name "-nacos" }}
{{- /* Before 1.34, an update of a parallel set ignores minReadySeconds, so the next gateway to stop waits instead. */}}
{{- $delay := semverCompare "<1.34-0" .Capabilities.KubeVersion.Version | ternary "35" "5" }}
{{- /* The cache is a subdirectory, because the gateway does not own the volume's root and cannot make it private. */}}
{{- $args := list
  "--listen=0.0.0.0:8848" (print "--shutdown-delay=" $delay) "--cache-dir=/var/cache/quorate-nacos/cache"
  (print "--tenant=" $values.tenant)
  (printf "--advertise=$(POD_NAME).%s-pods.%s.svc:8848" $name .Release.Namespace)
}}
{{- with $values.checkNetworks }}
{{- $args = append $args (print "--check-network=" (join "," .)) }}
{{- end }}
{{- if $values.dns.enabled }}
{{- $args = concat $args (list "--dns-listen=0.0.0.0:8053" (print "--dns-domain=" $values.dns.domain)) }}
{{- range $values.dns.namespaces }}
{{- $args = append $args (print "--dns-namespace=" .) }}
{{- end }}
{{- end }}
{{- $component := dict "root" . "name" $name "values" $values "args" $args }}
# Gives each gateway the DNS name that it advertises in /nacos/serverlist.
apiVersion: v1
kind: Service
metadata: {{- include "quorate.metadata" (dict "root" . "name" (print $name "-pods")) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "quorate.selector" $component | nindent 4 }}
  ports:
    - { name: http, port: 8848, targetPort: http }
    - { name: grpc, port: 9848, targetPort: grpc }
---
apiVersion: v1
kind: Service
metadata: {{- include "quorate.metadata" $component | nindent 2 }}
  annotations: {{- toYaml $values.service.annotations | nindent 4 }}
spec:
  type: {{ $values.service.type }}
  selector: {{- include "quorate.selector" $component | nindent 4 }}
  ports:
    - { name: http, port: 8848, targetPort: http }
    - { name: grpc, port: 9848, targetPort: grpc }
    {{- if $values.dns.enabled }}
    - { name: dns, port: 53, targetPort: dns, protocol: UDP }
    - { name: dns-tcp, port: 53, targetPort: dns-tcp, protocol: TCP }
    {{- end }}
{{- if $values.dns.enabled }}
---
# A merge patch identifies ports by their number, so it cannot add both protocols to the Service above or to the pods.
# This Service is created whole, and needs no named port.
apiVersion: v1
kind: Service
metadata: {{- include "quorate.metadata" (dict "root" . "name" (print $name "-dns")) | nindent 2 }}
  annotations: {{- toYaml (dig "service" "annotations" dict $values.dns) | nindent 4 }}
spec:
  type: {{ dig "service" "type" "ClusterIP" $values.dns }}
  selector: {{- include "quorate.selector" $component | nindent 4 }}
  ports:
    - { name: dns, port: 53, targetPort: 8053, protocol: UDP }
    - { name: dns-tcp, port: 53, targetPort: 8053, protocol: TCP }
{{- end }}
---
{{ include "quorate.disruptionBudget" $component }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "quorate.metadata" $component | nindent 2 }}
spec:
  serviceName: {{ $name }}-pods
  replicas: {{ $values.replicas }}
  # A gateway that is down must not keep another one from being recreated.
  podManagementPolicy: Parallel
  # Lets clients register again before an update restarts the next gateway.
  minReadySeconds: 30
  selector:
    matchLabels: {{- include "quorate.selector" $component | nindent 6 }}
  template: {{- include "quorate.pod" $component | nindent 4 }}
      containers:
        - name: nacos
          command: [quorate-nacos]
          {{- include "quorate.clientContainer" $component | nindent 10 }}
            - { name: data, mountPath: /var/cache/quorate-nacos }
          ports:
            - { name: http, containerPort: 8848 }
            - { name: grpc, containerPort: 9848 }
            {{- if $values.dns.enabled }}
            - { name: dns, containerPort: 8053, protocol: UDP }
            - { name: dns-tcp, containerPort: 8053, protocol: TCP }
            {{- end }}
          livenessProbe:
            httpGet: { path: /nacos/v1/console/health/liveness, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /nacos/v1/console/health/readiness, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
      volumes: {{- include "quorate.clientVolume" $component | nindent 8 }}
  volumeClaimTemplates: {{- include "quorate.claimTemplates" $component | nindent 4 }}
{{- end }}
