apiVersion: v2
name: etcd-operator
description: Runs etcd clusters on Kubernetes
type: application
version: 0.1.0
appVersion: dev # set to the version by kind-config/release
kubeVersion: ">=1.29.0-0"
