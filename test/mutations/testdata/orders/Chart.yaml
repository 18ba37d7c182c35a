apiVersion: v2
name: orders
version: 1.4.0
appVersion: "2.7.1"
