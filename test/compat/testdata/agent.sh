# shellcheck shell=bash
# Commands that ask an agent. Both versions must give the same exit codes and JSON fields.
export WEIR_SOCKET_PATH=/run/weir-lab/run/weir.sock
json() { record weir "$@" -o json; }
echo '{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: extra, namespace: shop}, spec: {podSelector: {}}}' >extra.yaml
sed s/podSelector/podSelektor/ extra.yaml >bad.yaml

json lab up examples/shop
json status
json version
json lab probe
record weir lab exec shop/api -- sh -c 'exit 7'
for noun in endpoint identity policy ip node source fqdn config egress; do json $noun list; done
for map in ct endpoint ipcache metrics; do json bpf $map; done
for pod in shop/api shop/nobody; do
	for verb in get log timeline; do json endpoint $verb pod-name:$pod; done
	json bpf policy pod-name:$pod
done
for source in shop/frontend ops/scanner world nobody; do json why $source shop/api:http; done
for number in 1 60000; do json identity get $number; done
json observe --last 1000 --verdict deny
json flows stats
json flows denied
json flows history
weir flows history -o history.jsonl
json policy unused examples/shop --replay history.jsonl
record weir policy suggest history.jsonl --output-dir suggested --shared --default-deny
json policy suggest history.jsonl --output-dir suggested --replace
json policy suggest history.jsonl --output-dir grouped --group-namespaces kubernetes.io/metadata.name=shop
json policy suggest history.jsonl --output-dir coarse --per-namespace
json policy suggest history.jsonl --output-dir coarse -n shop --replace
json policy suggest history.jsonl --output-dir trusting --per-namespace --trust shop/frontend
json policy suggest history.jsonl --output-dir trusting --per-namespace --revoke shop/frontend
json policy suggest history.jsonl --output-dir trusting --per-namespace --open-to-all shop/nothing
record weir policy suggest history.jsonl --denied --for ops/scanner --to shop/api --dismiss
record weir policy suggest history.jsonl --since 1h
record weir policy suggest history.jsonl --denied --for ops/scanner
record weir policy suggest history.jsonl --denied --for ops/scanner --to shop/api
cp -r examples/shop mended
json policy suggest history.jsonl --denied --for ops/scanner --into mended
record weir policy suggest history.jsonl --require-settled
json node probes
json fqdn cache
json fqdn clean
json encryption status
json encryption rotate
json check enforcement
record weir check enforcement -o wide
json check enforcement -f extra.yaml
json check enforcement -f extra.yaml --fail-on-removal
json log level
json policy apply bad.yaml
json policy apply extra.yaml
for name in extra nothing; do
	json policy get NetworkPolicy shop/$name
	json policy delete NetworkPolicy shop/$name
done
json config set no-such-setting 1
json endpoint audit pod-name:shop/api on
record weir status
json lab down

if [ -d examples/services ]; then
	weir lab up examples/services
	json service list
	json service get shop/nothing
	weir lab down
fi
