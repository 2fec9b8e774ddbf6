# The leader reads how many pods are wanted, and removes members that were scaled away.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "cairn.name" . }}
  {{- include "cairn.metadata" . | nindent 2 }}
  {{- with .Values.accountAnnotations }}
  annotations:
    {{- include "cairn.texts" . | nindent 4 }}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "cairn.name" . }}
  {{- include "cairn.metadata" . | nindent 2 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ include "cairn.name" . }}]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "cairn.name" . }}
  {{- include "cairn.metadata" . | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "cairn.name" . }}
subjects:
  - kind: ServiceAccount
    name: {{ include "cairn.name" . }}
    namespace: {{ .Release.Namespace | quote }}
