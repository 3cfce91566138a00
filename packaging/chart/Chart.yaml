apiVersion: v2
name: outrigger
description: Replicates your program, or a key-value store, with Raft
version: 0.2.0
appVersion: 0.2.0
# For the pause before a pod stops.
kubeVersion: ">=1.30.0-0"
