hosts:
  - {name: pay.example.com, addresses: [192.0.2.9]}
  - {name: office, addresses: [203.0.113.1, 203.0.113.130]}
