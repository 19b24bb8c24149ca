# The installation of both test controllers. They keep a ConfigMap, a Secret and some pods for each Website.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: websites.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Website, plural: websites}
  versions:
    - name: v1
      served: true
      storage: true
      subresources: {status: {}}
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec: {type: object, properties: {title: {type: string}, replicas: {type: integer}}}
            status: {type: object, x-kubernetes-preserve-unknown-fields: true}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: websites, namespace: system}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: websites}
rules:
  - {apiGroups: [example.com], resources: [websites, websites/status], verbs: [get, list, watch, patch]}
  - {apiGroups: [""], resources: [configmaps, secrets, pods], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [pods/exec], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: websites}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: websites}
subjects: [{kind: ServiceAccount, namespace: system, name: websites}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings, namespace: system}
data: {image: nginx}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: websites, namespace: system}
spec:
  selector: {matchLabels: {app: websites}}
  template:
    metadata: {labels: {app: websites, tier: system}}
    spec:
      serviceAccountName: websites
      containers:
        - name: manager
          image: example.com/websites
          args: [--settings=$(SETTINGS)]
          env:
            - {name: SETTINGS, value: /etc/websites}
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          volumeMounts:
            - {name: settings, mountPath: /etc/websites}
            - {name: certificate, mountPath: /tmp/serving-certs}
      volumes:
        - {name: settings, configMap: {name: settings}}
        - {name: certificate, secret: {secretName: webhook, optional: true}}
