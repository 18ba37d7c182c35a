package cli

import _ "example.com/m/pkg/node"
