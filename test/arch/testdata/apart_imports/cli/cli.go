package cli

import _ "example.com/m/words"
