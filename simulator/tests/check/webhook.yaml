# The Go controller's webhook, which rejects a Website without a title.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: self-signed, namespace: system}
spec: {selfSigned: {}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: webhook, namespace: system}
spec: {secretName: webhook, dnsNames: [webhook.system.svc], issuerRef: {name: self-signed}}
---
apiVersion: v1
kind: Service
metadata: {name: webhook, namespace: system}
spec: {selector: {app: websites}, ports: [{port: 443, targetPort: 9443}]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: websites, annotations: {cert-manager.io/inject-ca-from: system/webhook}}
webhooks:
  - name: websites.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: {service: {name: webhook, namespace: system}}
    rules: [{apiGroups: [example.com], apiVersions: [v1], resources: [websites], operations: [CREATE]}]
