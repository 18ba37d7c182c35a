package words

import _ "example.com/m/wire"
