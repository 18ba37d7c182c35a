package daemon

import _ "example.com/m/pkg/node"
