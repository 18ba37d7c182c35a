cluster-name: shop
known-as: east
peer:
  west: ../west
