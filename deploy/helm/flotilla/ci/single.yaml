# One node for a trial, without authentication.
image: {repository: flotilla, tag: dev}
replicas: 1
hostAntiAffinity: preferred
zones: {source: none}
podDisruptionBudget: {enabled: false}
podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}
config:
  auth: {chain: [], allow_anonymous: true}
  bootstrap_acl_default: allow
