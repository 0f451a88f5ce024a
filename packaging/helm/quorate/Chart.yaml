apiVersion: v2
name: quorate
description: A Quorate cluster, with optional backups, gateways and monitoring
type: application
version: 0.5.0
appVersion: 0.5.0
# The Nacos gateway's Service has TCP and UDP ports, which load balancers support since 1.26.
kubeVersion: ">=1.26.0-0"
