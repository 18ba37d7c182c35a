# Outside hosts, which Weir does not manage.
hosts:
  - name: customer
    addresses: [203.0.113.10, "2001:db8:113::10"]
    ports: [{port: 443, protocol: TCP}]
  - name: abuser
    addresses: [203.0.113.66, "2001:db8:113:bad::66"]
  # The resolver of a lab answers rates.ANY.DOMAIN with the addresses of the host rates.
  - name: resolver
    addresses: [192.0.2.53]
    ports: [{port: 53, protocol: UDP}]
  - name: rates
    addresses: [192.0.2.80]
    ports: [{port: 80, protocol: TCP}]
