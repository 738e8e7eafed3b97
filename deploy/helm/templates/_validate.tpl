{{/* Rejects combinations of values that would not work. values.schema.json checks single values. */}}
{{- define "pawl.validate" -}}
{{- $name := include "pawl.name" . }}
{{- $replicas := int .Values.replicas }}
{{- $config := .Values.config }}
{{- $tls := .Values.tls.secret }}
{{- $sasl := .Values.sasl.secret }}
{{- $authenticates := or $sasl (eq (get $config "ssl.client.auth" | toString) "required") }}

{{- if not (regexMatch "^[a-z0-9-]{1,50}$" $name) }}
  {{- fail (printf "the name %s must have at most 50 characters and no dots; choose another release name" $name) }}
{{- end }}
{{- if lt $replicas (int .Values.voters) }}
  {{- fail (printf "voters (%v) exceeds replicas (%d)" .Values.voters $replicas) }}
{{- end }}
{{- range list "default.replication.factor" "min.insync.replicas" }}
  {{- if lt $replicas (get $config . | int) }}
    {{- fail (printf "config: %s exceeds replicas (%d)" . $replicas) }}
  {{- end }}
{{- end }}
{{- range .Values.drained }}
  {{- if lt (int .) $replicas }}
    {{- fail (printf "drained lists node %v, which replicas (%d) keeps" . $replicas) }}
  {{- end }}
{{- end }}
{{- range .Values.hold }}
  {{- if ge (int .) $replicas }}
    {{- fail (printf "hold lists node %v, but replicas is %d" . $replicas) }}
  {{- end }}
{{- end }}
{{- range $kind, $limit := (.Values.resources).limits }}
  {{- $request := get ($.Values.resources.requests | default dict) $kind }}
  {{- if and $limit $request (gt (include "pawl.number" $request | float64) (include "pawl.number" $limit | float64)) }}
    {{- fail (printf "resources: the request of %s exceeds its limit" $kind) }}
  {{- end }}
{{- end }}

{{- if eq .Values.spread.zones "required" }}
  {{- if lt (int .Values.voters) 3 }}
    {{- fail "spread.zones=required needs at least 3 voters" }}
  {{- end }}
  {{- if and (gt $replicas 3) (semverCompare "<1.35.0-0" .Capabilities.KubeVersion.Version) }}
    {{- fail "spread.zones=required with more than 3 replicas needs Kubernetes 1.35: before it, nodes have no rack, so a partition's replicas may share a zone" }}
  {{- end }}
{{- end }}

{{- if and (dig "journal" "className" "" .Values.storage) (not (dig "journal" "size" "" .Values.storage)) }}
  {{- fail "storage.journal.className needs storage.journal.size" }}
{{- end }}
{{- if get $config "pawl.journal.dir" }}
  {{- fail "config: pawl.journal.dir may only be empty, which moves the journal back to the data volume; set storage.journal.size" }}
{{- end }}

{{- if and .Values.tls.caSecret (not $tls) }}
  {{- fail "tls.caSecret needs tls.secret" }}
{{- end }}
{{- if and $sasl (not $tls) }}
  {{- fail "sasl.secret needs tls.secret, with which the nodes authenticate each other" }}
{{- end }}
{{- if and $sasl (hasKey $config "ssl.client.auth") }}
  {{- fail "config: ssl.client.auth does not apply to SASL listeners; remove it or sasl.secret" }}
{{- end }}
{{- range $key, $_ := $config }}
  {{- if and (contains "ssl." $key) (not $tls) }}
    {{- fail (printf "config: %s needs tls.secret" $key) }}
  {{- end }}
  {{- if and (contains "sasl." $key) (not $sasl) }}
    {{- fail (printf "config: %s needs sasl.secret" $key) }}
  {{- end }}
{{- end }}

{{- with .Values.external }}
  {{- if and (not .domain) (or .firstNodePort .annotations .sourceRanges .allowAnonymous) }}
    {{- fail "the values under external need external.domain" }}
  {{- end }}
  {{- if and .domain (not $authenticates) (not .allowAnonymous) }}
    {{- fail "external.domain would expose the cluster without authentication; set sasl.secret, or external.allowAnonymous=true" }}
  {{- end }}
  {{- if and .allowAnonymous $authenticates }}
    {{- fail "external.allowAnonymous has no effect in a cluster with authentication" }}
  {{- end }}
  {{- if and .firstNodePort (gt $replicas 10) }}
    {{- fail "external.firstNodePort supports at most 10 replicas" }}
  {{- end }}
  {{- if and .firstNodePort .sourceRanges }}
    {{- fail "external.sourceRanges applies to load balancers, not to node ports" }}
  {{- end }}
{{- end }}

{{- with .Values.monitoring }}
  {{- if and .secret (not (and .podMonitor $sasl)) }}
    {{- fail "monitoring.secret needs monitoring.podMonitor and sasl.secret" }}
  {{- end }}
  {{- if and .podMonitor $authenticates (not .secret) (ne (get $config "pawl.http.metrics.public" | toString) "true") }}
    {{- fail "Prometheus could not log in; set monitoring.secret, or pawl.http.metrics.public in config" }}
  {{- end }}
  {{- if and .labels (not (or .podMonitor .rules)) }}
    {{- fail "monitoring.labels needs monitoring.podMonitor or monitoring.rules" }}
  {{- end }}
  {{- if and .rules (not (fromYaml .rules).groups) }}
    {{- fail "monitoring.rules must be the content of a rule file; use --set-file" }}
  {{- end }}
  {{- if and .dashboard (not (fromJson .dashboard).panels) }}
    {{- fail "monitoring.dashboard must be the content of a dashboard; use --set-file" }}
  {{- end }}
{{- end }}
{{- end }}

{{/*
Rejects new pod settings after a rollback that Kubernetes has rejected. Helm then has a superseded revision but no deployed one, and
reuses the values of the failed rollback, whose retention may be shorter. A template cannot tell reused values from given ones.
*/}}
{{- define "pawl.validateHistory" -}}
{{- $release := .Release }}
{{- $set := lookup "apps/v1" "StatefulSet" $release.Namespace (include "pawl.name" .) }}
{{- $changes := ne (dig "metadata" "annotations" "pawl/rollout" "" $set) (include "pawl.rollout" .) }}
{{- if and $release.IsUpgrade $changes (ne (int .Values.forceRevision) $release.Revision) }}
  {{- $previous := printf "sh.helm.release.v1.%s.v%d" $release.Name (sub $release.Revision 1) }}
  {{- /* With HELM_DRIVER=configmap, the user may have no right to read Secrets. Without hooks, none to read ConfigMaps. */}}
  {{- $kind := "Secret" }}
  {{- if and (include "pawl.hooks" . | fromJson) (lookup "v1" "ConfigMap" $release.Namespace $previous) }}{{ $kind = "ConfigMap" }}{{ end }}
  {{- if eq (lookup "v1" $kind $release.Namespace $previous | dig "metadata" "labels" "status" "") "failed" }}
    {{- $statuses := list }}
    {{- range (lookup "v1" $kind $release.Namespace "").items }}
      {{- if and (eq (dig "labels" "owner" "" .metadata) "helm") (eq (dig "labels" "name" "" .metadata) $release.Name) }}
        {{- $statuses = append $statuses .metadata.labels.status }}
      {{- end }}
    {{- end }}
    {{- if and (has "superseded" $statuses) (not (has "deployed" $statuses)) }}
      {{- $undo := printf `helm rollback %[1]s -n %[2]s $(helm history %[1]s -n %[2]s | awk '/^[0-9]/ && !/failed/ { print $1 }' | tail -n 1)` $release.Name $release.Namespace }}
      {{- fail (printf "a rollback has failed, so Helm would reuse its values, and an older retention could delete records; if you have given all values, add --reset-values --set forceRevision=%d, or else first run this command, twice if Helm 3 reports a missing object, to return to the last successful revision: %s" $release.Revision $undo) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Rejects changes that a rolling update cannot make safely. These checks also hold without hooks and with old images.
Under helm template, lookup finds nothing. */}}
{{- define "pawl.validateUpgrade" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "pawl.name" .) }}
  {{- $hooks := include "pawl.hooks" $ | fromJson }}
  {{- $env := dict }}
  {{- range (first .spec.template.spec.containers).env }}{{ $_ := set $env .name .value }}{{ end }}

  {{- if and (ne (get $env "PAWL_CONTROLLER_QUORUM_VOTERS") (include "pawl.voters" $)) (not (hasKey $.Values.config "cluster.id")) }}
    {{- fail "voters differs from the running cluster's; change the quorum with pawl cluster voters first, and set cluster.id in config" }}
  {{- end }}

  {{- $protocol := get $env "PAWL_LISTENER_SECURITY_PROTOCOL_MAP" | regexFind "(SASL_)?SSL" | default "PLAINTEXT" }}
  {{- if ne $protocol (include "pawl.protocol" $) }}
    {{- $stop := printf "kubectl delete statefulset %s --namespace %s --cascade=foreground" .metadata.name .metadata.namespace }}
    {{- fail (printf "the values change the protocol from %s to %s; if that is intended, first stop the cluster, which keeps its volumes: %s" $protocol (include "pawl.protocol" $) $stop) }}
  {{- end }}

  {{- range untilStep (int $.Values.replicas) (int .spec.replicas) 1 }}
    {{- if not (or $hooks.scale (has (toString .) (toStrings $.Values.drained))) }}
      {{- fail (printf "replicas (%v) removes node %d; set hooks.scale=true, or run pawl cluster drain %d, then list the node in drained, and once its pod is gone, run pawl cluster unregister %d" $.Values.replicas . . .) }}
    {{- end }}
  {{- end }}

  {{- include "pawl.validateClaims" (dict "set" . "claims" (include "pawl.claims" $ | fromYaml) "grows" $hooks.growVolumes) }}

  {{- $rolls := eq (default .spec.updateStrategy.type $.Values.updateStrategy) "RollingUpdate" }}
  {{- $changes := ne (dig "annotations" "pawl/rollout" "" .metadata) (include "pawl.rollout" $) }}
  {{- if and $rolls $changes (ne (int $.Values.forceRevision) $.Release.Revision) }}
    {{- include "pawl.validateRollout" (dict "set" . "pods" (min .spec.replicas $.Values.replicas) "voters" $.Values.voters "revision" $.Release.Revision) }}
    {{- $from := get $env "PAWL_ADVERTISED_LISTENERS" | regexFind "EXTERNAL.*" | regexFind "[^:]+$" }}
    {{- $to := get (include "pawl.fixedSettings" $ | fromYaml) "advertised.listeners" | regexFind "EXTERNAL.*" | regexFind "[^:]+$" }}
    {{- if and $from $to (ne $from $to) }}
      {{- fail (printf "the external port changes, which stalls external clients until all pods have restarted; stop those clients first, and accept that with --set forceRevision=%d" $.Release.Revision) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/*
Rejects a rollout that would stop a ready pod while another is not ready. Kubernetes replaces the pods from the highest index
down, and waits only for those that it has replaced. So the highest ones may be unready. Any change is accepted while an update
is stuck at the highest pod, or most voters are not running, because it may be the correction.
*/}}
{{- define "pawl.validateRollout" -}}
{{- $unready := "" }}
{{- $rejection := "" }}
{{- $ready := false }}
{{- $votersDown := 0 }}
{{- range until (int .pods) }}
  {{- $name := printf "%s-%d" $.set.metadata.name . }}
  {{- $pod := lookup "v1" "Pod" $.set.metadata.namespace $name }}
  {{- $ready = false }}
  {{- range dig "status" "conditions" list $pod }}
    {{- if and (eq .type "Ready") (eq .status "True") (not $pod.metadata.deletionTimestamp) }}{{ $ready = true }}{{ end }}
  {{- end }}
  {{- $runs := false }}
  {{- range dig "status" "containerStatuses" list $pod }}{{ if and (eq .name "pawl") .state.running }}{{ $runs = true }}{{ end }}{{ end }}
  {{- if and (not $runs) (lt . (int $.voters)) }}{{ $votersDown = add1 $votersDown }}{{ end }}
  {{- if not $ready }}
    {{- $unready = $name }}
  {{- else if $unready }}
    {{- $rejection = $rejection | default (printf "the update would stop pod %s while %s is not ready, which may block writes; wait for it, or accept that with --set forceRevision=%d" $name $unready $.revision) }}
  {{- end }}
{{- end }}
{{- $isStuck := and (not $ready) (ne (toString .set.status.currentRevision) (toString .set.status.updateRevision)) }}
{{- if and $rejection (not $isStuck) (le (mul 2 $votersDown) (int .voters)) }}{{ fail $rejection }}{{ end }}
{{- end }}

{{/* Explains a change of size, which Kubernetes would reject in a StatefulSet. */}}
{{- define "pawl.validateClaims" -}}
{{- $set := .set.metadata }}
{{- $steps := list }}
{{- range $claim := .set.spec.volumeClaimTemplates }}
  {{- $from := .spec.resources.requests.storage }}
  {{- $to := get $.claims .metadata.name | default $from }}
  {{- $added := subf (include "pawl.number" $to) (include "pawl.number" $from) }}
  {{- if lt $added 0.0 }}
    {{- fail (printf "storage: the %s volumes cannot shrink from %s to %s" .metadata.name $from $to) }}
  {{- else if gt $added 0.0 }}
    {{- $names := list }}
    {{- range until (int $.set.spec.replicas) }}{{ $names = append $names (printf "%s-%s-%d" $claim.metadata.name $set.name .) }}{{ end }}
    {{- $steps = append $steps (printf `kubectl patch pvc %s -n %s -p '{"spec":{"resources":{"requests":{"storage":"%s"}}}}'` (join " " $names) $set.namespace $to) }}
  {{- end }}
{{- end }}
{{- if and $steps (not .grows) }}
  {{- $steps = append $steps (printf "kubectl delete statefulset %s -n %s --cascade=orphan" $set.name $set.namespace) }}
  {{- fail (print "storage: to grow the volumes, set hooks.growVolumes=true, or repeat the upgrade after these commands, which restart no pod: " (join " && " $steps)) }}
{{- end }}
{{- end }}
