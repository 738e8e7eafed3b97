{{/* A quantity, such as 500m or 1.5Gi, as a plain number. */}}
{{- define "pawl.number" -}}
{{- $unit := regexFind "[mkKMGTP]i?$" (toString .) }}
{{- $factors := dict "m" 1e-3 "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 }}
{{- mulf (toString . | trimSuffix $unit) (get $factors $unit) | printf "%.3f" }}
{{- end }}
