# Copy this file and gateway.yaml next to your envoy.yaml, adapt the lines marked CHANGE, and run `kubectl apply -k .`.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [ gateway.yaml ]

# Envoy reads its file and its variables only when it starts. These two objects get a hash of their content
# in their names, so a change replaces the pods.
configMapGenerator:
- name: gateway
  files: [ envoy.yaml ] # CHANGE: add the files that it names. They appear in /etc/envoy.
secretGenerator:
- name: gateway
  envs: [ latchkey.env ] # Write no quotes in that file, because they would become part of the value.
