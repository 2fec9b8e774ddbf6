{{- /*
Refuses to generate an authority where `lookup` cannot find the existing one. `helm template` always
renders revision 1; `helm lint` and the dry run of an upgrade have other numbers, and apply nothing.
*/}}
{{- if and (eq .Values.certificates.source "helm") (eq (int .Release.Revision) 1) (not (lookup "v1" "Secret" .Release.Namespace "")) }}
{{- fail "certificates.source: with helm, each run of `helm template` would make a new authority, and the pods would refuse each other. Set it to cert-manager or secret, and set gossip.keySecret; or use `helm install`, whose dry run needs --dry-run=server" }}
{{- end }}
