package daemon

import _ "example.com/m/wire"
