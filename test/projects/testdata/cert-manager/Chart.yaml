# Modelled on github.com/cert-manager/cert-manager. The rules come from the values, and open the webhook to
# 0.0.0.0/0. One template renders only a comment.

apiVersion: v2
name: cert-manager
version: 2.1.0
appVersion: "1.10"
