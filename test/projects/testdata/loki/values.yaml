gatewayPort: http
storage: [198.51.100.0/24]
