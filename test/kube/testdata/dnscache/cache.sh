#!/bin/sh
# Runs CoreDNS as NodeLocal DNSCache runs it: the device comes first, then the server, then the rules. Rules and device go before the server.
set -e
addresses='{ 169.254.20.10, 10.96.0.10 }'

ip link add nodelocaldns type dummy || ip link add nodelocaldns type bridge
ip address add 169.254.20.10/32 dev nodelocaldns
ip address add 10.96.0.10/32 dev nodelocaldns

coredns -conf /ctl/Corefile.cache &
until nslookup -type=a pay.example.test 169.254.20.10; do sleep 0.05; done

nft "table ip cache {
	chain in { type filter hook prerouting priority raw; ip daddr $addresses th dport 53 notrack; }
	chain out { type filter hook output priority raw; ip daddr $addresses th dport 53 notrack; ip saddr $addresses th sport 53 notrack; }
}"

trap 'nft delete table ip cache; ip link delete nodelocaldns; exit' TERM
wait
