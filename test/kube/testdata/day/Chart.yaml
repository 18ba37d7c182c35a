apiVersion: v2
name: day
description: The workloads of "make day"
version: 0.0.0
