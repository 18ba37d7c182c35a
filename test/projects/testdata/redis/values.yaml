allowExternal: false
replicas: 3
port: 6379
