apiVersion: v2
name: pawl
description: A Kafka-compatible broker
version: 0.4.0
# Node ids come from the label apps.kubernetes.io/pod-index.
kubeVersion: ">=1.28.0-0"
