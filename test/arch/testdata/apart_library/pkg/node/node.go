package node

import _ "example.com/x"
