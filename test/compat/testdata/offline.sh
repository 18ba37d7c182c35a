# shellcheck shell=bash
# Commands that need no agent. Both versions must give the same exit codes and JSON fields.
export WEIR_SOCKET_PATH=$PWD/none.sock
mkdir empty
cp -r examples/shop next
sed -i 's|203.0.113.0/24|0.0.0.0/0|; s|port: 5432|port: 5433|' next/policies.yaml
echo '{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: bad}, spec: {podSelektor: {}}}' >bad.yaml

for input in examples/{shop,api,services,ci/red} next bad.yaml empty missing; do
	for command in validate lint test table; do record weir policy $command "$input" -o json; done
	record weir policy diff examples/shop "$input" -o json
	record weir policy fmt --check "$input"
done
record weir policy table examples/shop --pod shop/api -o json
for format in csv markdown dot svg html lab nothing; do record weir policy table examples/shop -o $format; done
for source in frontend scanner world 203.0.113.0/23 nobody; do record weir policy explain -f examples/shop $source api http -o json; done
for head in green red missing; do record weir policy ci examples/ci/base examples/ci/$head -o json; done
record weir policy ci examples/ci/base examples/ci/green --fail-on-diff any
: >empty.yaml
record weir policy validate empty.yaml
record weir policy ci examples/ci/base empty.yaml
for check in connectivity enforcement unmanaged; do record weir check $check --kubeconfig missing; done
record weir policy suggest missing
record weir policy table examples/shop -o summary
record weir policy unused examples/shop --replay missing
record weir flows history
record weir check cluster --kubeconfig missing
for input in examples/shop missing; do record weir check migration $input -o json; done
cp -r examples/ci/base initialised
for attempt in new existing; do record env ATTEMPT=$attempt weir policy init initialised -o json; done
for head in green red; do record weir policy ci examples/ci/base examples/ci/$head --new-only -o json; done
for command in lint test table; do record weir policy $command examples/mesh/east -o json; done
record weir policy table examples/mesh/west --peer east=examples/mesh/east -o json
record weir policy explain -f examples/mesh/east shop/web shop/api@west http -o json
record weir policy explain -f examples/shop -f empty.yaml frontend api http -o json
mkdir rendered
echo "render: cat $PWD/examples/shop/policies.yaml" >rendered/.weir.yaml
record weir policy validate rendered -o json
record weir policy validate rendered --run-render -o json
record weir policy learn shop/api --into examples/shop --dry-run --live --kubeconfig missing
record weir policy suggest --configured --for shop/api --live --kubeconfig missing
record weir policy unused examples/shop --replay missing --remove --live --kubeconfig missing
record weir flows denied
record weir mesh mcs
record weir mesh join east west --kubeconfig missing
record weir mesh status --kubeconfig missing
record weir mesh leave west --kubeconfig missing
record weir mesh leave west --dry-run --kubeconfig missing
record weir help input
record weir policy test examples/shop -o table
record weir version -o json
record weir status -o json
record weir endpoint list -o json
record weir sysdump show bad.yaml
record weir no-such-command
for program in weir weir-{agent,proxy,operator,relay,speaker}; do
	record "$program" --version
	record "$program" --no-such-flag
done
record weir-agent preflight --mtu=1
record weir-agent convert --to 0
record weir-agent hive
for verb in VERSION ADD; do record env CNI_COMMAND=$verb weir-cni <<<'{"cniVersion": "1.0.0"}'; done
