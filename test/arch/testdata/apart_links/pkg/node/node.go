package node

import _ "example.com/m/pkg/offline/lint"
