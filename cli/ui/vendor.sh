#!/bin/sh
# Copies the libraries of the page, and their licenses, to page/lib.
set -eu
cd "$(dirname "$0")"
npm ci --silent
copy() { sed -e 's|from"preact"|from"./preact.js"|' -e '/^\/\/# sourceMappingURL/d' "node_modules/$1" >"page/lib/$2"; }
copy preact/dist/preact.module.js preact.js
copy preact/hooks/dist/hooks.module.js hooks.js
copy htm/dist/htm.module.js htm.js
copy @dagrejs/dagre/dist/dagre.esm.js dagre.js # it contains graphlib
(cd node_modules && tail -n +1 preact/LICENSE htm/LICENSE @dagrejs/dagre/LICENSE @dagrejs/graphlib/LICENSE) >page/lib/LICENSES.txt
