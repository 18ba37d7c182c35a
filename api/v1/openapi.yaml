openapi: 3.0.3
info:
  title: Weir agent
  version: "1.0"
  license: {name: Apache-2.0, url: "https://www.apache.org/licenses/LICENSE-2.0"}
  description: |
    The contract of the node agent, served on a unix socket (<run dir>/weir.sock) under /v1.

    Every answer carries the header Weir-Api-Version (major.minor). A client that sends the same header with
    another major number is refused with the code version-mismatch; a client without the header is served.

    Every failure has the form of the schema Error. Addresses and prefixes are text as in RFC 4291 and RFC 4632
    ("10.0.0.7", "fd00::7", "10.0.0.0/24"), numbers of identities, ports and protocols are decimal, times RFC 3339.

    A JSON body must match its schema. An unknown field, a field given twice, null, a missing required field, text after
    the object, and a value outside its limits are refused with the code invalid-request.
servers:
  - url: /v1
tags:
  - {name: daemon, description: the agent itself}
  - {name: endpoint, description: the pods of this node}
  - {name: policy, description: "identities, policies, addresses"}
  - {name: ipam, description: leases of pod addresses}

paths:
  /healthz:
    get:
      tags: [daemon]
      operationId: getHealthz
      summary: The overall state of the agent and the state of every component. The answer is 200 in every state.
      responses:
        "200":
          description: The agent answers; the body says whether it is well.
          content: {application/json: {schema: {$ref: "#/components/schemas/Status"}}}
        default: {$ref: "#/components/responses/Error"}
  /config:
    get:
      tags: [daemon]
      operationId: getConfig
      summary: The configuration in force, and what the CNI plugin needs to build a link.
      responses:
        "200":
          description: The configuration.
          content: {application/json: {schema: {$ref: "#/components/schemas/Config"}}}
        default: {$ref: "#/components/responses/Error"}
    patch:
      tags: [daemon]
      operationId: patchConfig
      summary: |
        Change settings of the running agent: deny-response and service-cidrs. They apply within a moment. A changed setting
        outlives restarts, until the agent is started with another value for it. If one value is wrong, nothing changes.
      requestBody:
        required: true
        description: The values as text, by the names of the flags.
        content: {application/json: {schema: {type: object, maxProperties: 16, additionalProperties: {type: string, maxLength: 4096}}}}
      responses:
        "204": {description: The settings are stored.}
        default: {$ref: "#/components/responses/Error"}
  /settings:
    get:
      tags: [daemon]
      operationId: getSettings
      summary: All settings in force.
      responses:
        "200":
          description: The values as text, by the names of the flags.
          content: {application/json: {schema: {type: object, additionalProperties: {type: string}}}}
        default: {$ref: "#/components/responses/Error"}
  /log:
    get:
      tags: [daemon]
      operationId: getLog
      summary: The levels and the newest lines of the agent's log.
      responses:
        "200":
          description: The log.
          content: {application/json: {schema: {$ref: "#/components/schemas/AgentLog"}}}
        default: {$ref: "#/components/responses/Error"}
    patch:
      tags: [daemon]
      operationId: patchLog
      summary: Change log levels until the agent restarts.
      parameters:
        - {name: levels, in: query, required: true, description: "A list such as info,policy=debug.", schema: {type: string, maxLength: 4096}}
      responses:
        "204": {description: The levels apply.}
        default: {$ref: "#/components/responses/Error"}
  /map:
    get:
      tags: [daemon]
      operationId: listMaps
      summary: Kernel maps with their memory and entry counts.
      responses:
        "200":
          description: The maps by name, and their total memory, which does not count as memory of the agent's process.
          content: {application/json: {schema: {$ref: "#/components/schemas/MapList"}}}
        default: {$ref: "#/components/responses/Error"}
  /monitor:
    get:
      tags: [daemon]
      operationId: getMonitor
      summary: Live events of the data plane, one JSON object on each line, until either side closes. An event must match all filters.
      parameters:
        - {name: type, in: query, description: Only these types., schema: {type: array, items: {$ref: "#/components/schemas/EventType"}}}
        - {name: verdict, in: query, schema: {allOf: [{$ref: "#/components/schemas/Verdict"}], x-go-type-skip-optional-pointer: false}}
        - {name: direction, in: query, schema: {allOf: [{$ref: "#/components/schemas/Direction"}], x-go-type-skip-optional-pointer: false}}
        - {name: endpoint, in: query, description: "Endpoint that judged or dropped the packet (a number, pod-name, ipv4 or ipv6; see GET /endpoint/{id}). An unknown endpoint is refused (not-found).", schema: {type: string, x-go-type-skip-optional-pointer: false}}
        - {name: identity, in: query, description: Identity of the source or the destination., schema: {type: integer, format: uint32, x-go-type-skip-optional-pointer: false}}
        - {name: ip, in: query, description: "Address of the source or the destination, or a prefix that contains one of them.", schema: {type: string, x-go-type-skip-optional-pointer: false}}
        - {name: port, in: query, description: Port of the source or the destination., schema: {type: integer, format: uint16, minimum: 1, maximum: 65535, x-go-type-skip-optional-pointer: false}}
        - {name: proto, in: query, description: Protocol name or number., schema: {type: string, x-go-type-skip-optional-pointer: false}}
      responses:
        "200":
          description: A stream of Event objects.
          content: {application/x-ndjson: {schema: {$ref: "#/components/schemas/Event"}}}
        default: {$ref: "#/components/responses/Error"}
  /flow:
    get:
      tags: [daemon]
      operationId: getFlows
      summary: Flows of the buffer, oldest first, one JSON object on each line. Without number and since, all of them, or with follow only new ones.
      parameters:
        - {name: number, in: query, description: Only this many of the newest flows that match; 0 is no limit., schema: {type: integer, minimum: 0}}
        - {name: first, in: query, description: The number counts the oldest flows instead., schema: {type: boolean}}
        - {name: follow, in: query, description: Go on with new flows. A client that has received the header misses none., schema: {type: boolean}}
        - {name: since, in: query, schema: {type: string, format: date-time, x-go-type-skip-optional-pointer: false}}
        - {name: until, in: query, schema: {type: string, format: date-time, x-go-type-skip-optional-pointer: false}}
        - {name: allow, in: query, description: 'A JSON list of filters, such as [{"verdict":["deny"]}]; see docs/flows.md. A flow must match one of them.', schema: {type: string, x-go-type-skip-optional-pointer: false}}
        - {name: deny, in: query, description: A JSON list of filters. A flow must match none of them., schema: {type: string, x-go-type-skip-optional-pointer: false}}
        - {name: mask, in: query, description: "Only these fields, such as source.pod, beside time and type.", schema: {type: array, items: {type: string}}}
      responses:
        "200":
          description: A stream of Event objects.
          content: {application/x-ndjson: {schema: {$ref: "#/components/schemas/Event"}}}
        default: {$ref: "#/components/responses/Error"}
  /flow/stats:
    get:
      tags: [daemon]
      operationId: getFlowStats
      summary: A summary of the flows in the buffer.
      parameters:
        - {name: top, in: query, description: Length of the lists; 0 is 10., schema: {type: integer, minimum: 0}}
        - {name: since, in: query, schema: {type: string, format: date-time, x-go-type-skip-optional-pointer: false}}
      responses:
        "200":
          description: The summary.
          content: {application/json: {schema: {$ref: "#/components/schemas/FlowStats"}}}
        default: {$ref: "#/components/responses/Error"}

  /endpoint:
    get:
      tags: [endpoint]
      operationId: listEndpoints
      summary: The endpoints of this node by id.
      parameters:
        - {name: label, in: query, description: "Only endpoints that have all of these labels, as source:key=value; without a source, any source matches.", schema: {type: array, items: {type: string}}}
        - {name: state, in: query, description: Only endpoints in one of these states., schema: {type: array, items: {$ref: "#/components/schemas/EndpointState"}}}
      responses:
        "200":
          description: The endpoints.
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Endpoint"}}}}
        default: {$ref: "#/components/responses/Error"}
    delete:
      tags: [endpoint]
      operationId: deleteEndpoints
      summary: Remove every endpoint of a container. Succeeds when there is none.
      parameters:
        - {name: container-id, in: query, required: true, schema: {type: string, minLength: 1, maxLength: 1024}}
        - {name: interface, in: query, description: Only the attachment of this interface name., schema: {type: string, minLength: 1, maxLength: 15, x-go-type-skip-optional-pointer: false}}
        - {name: host-index, in: query, description: "Only the endpoint that is attached to the link with this index on the node; its leases stay.", schema: {type: integer, minimum: 1, x-go-type-skip-optional-pointer: false}}
      responses:
        "200":
          description: The number of removed endpoints; errors counts those that could not be removed completely.
          content: {application/json: {schema: {$ref: "#/components/schemas/DeleteResult"}}}
        default: {$ref: "#/components/responses/Error"}
  /endpoint/{id}:
    parameters: [{$ref: "#/components/parameters/EndpointID"}]
    get:
      tags: [endpoint]
      operationId: getEndpoint
      summary: One endpoint.
      responses:
        "200":
          description: The endpoint.
          content: {application/json: {schema: {$ref: "#/components/schemas/Endpoint"}}}
        default: {$ref: "#/components/responses/Error"}
    put:
      tags: [endpoint]
      operationId: putEndpoint
      summary: |
        Create the endpoint of a CNI attachment. The id is cni-attachment-id:CONTAINER:INTERFACE and must agree with the body.
        If the request is repeated (same container, interface, namespace and pod UID), it returns the same endpoint. The addresses
        must be leased to the attachment, see leaseId.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/EndpointRequest"}}}
      responses:
        "200":
          description: The endpoint existed already.
          content: {application/json: {schema: {$ref: "#/components/schemas/Endpoint"}}}
        "201":
          description: The endpoint was created. If the request has sync, the endpoint is ready.
          content: {application/json: {schema: {$ref: "#/components/schemas/Endpoint"}}}
        default: {$ref: "#/components/responses/Error"}
    patch:
      tags: [endpoint]
      operationId: patchEndpoint
      summary: |
        Change settings of one endpoint; a setting that the body does not name stays as it is. The settings are in force when the
        answer comes, and they stay when the agent restarts. After a failure they are unchanged, unless the error says otherwise.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/EndpointSettings"}}}
      responses:
        "200":
          description: The endpoint.
          content: {application/json: {schema: {$ref: "#/components/schemas/Endpoint"}}}
        default: {$ref: "#/components/responses/Error"}
    delete:
      tags: [endpoint]
      operationId: deleteEndpoint
      summary: Remove one endpoint, its programs, maps, route and addresses.
      responses:
        "200":
          description: It is gone.
          content: {application/json: {schema: {$ref: "#/components/schemas/DeleteResult"}}}
        default: {$ref: "#/components/responses/Error"}
  /endpoint/{id}/log:
    parameters: [{$ref: "#/components/parameters/EndpointID"}]
    get:
      tags: [endpoint]
      operationId: getEndpointLog
      summary: The latest entries of the endpoint's log, oldest first.
      responses:
        "200":
          description: The log.
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/LogEntry"}}}}
        default: {$ref: "#/components/responses/Error"}
  /endpoint/{id}/timeline:
    parameters: [{$ref: "#/components/parameters/EndpointID"}]
    get:
      tags: [endpoint]
      operationId: getEndpointTimeline
      summary: The stations that the endpoint passed, in order, with times.
      responses:
        "200":
          description: The stations of the latest build.
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Station"}}}}
        default: {$ref: "#/components/responses/Error"}
  /endpoint/{id}/counters:
    parameters: [{$ref: "#/components/parameters/EndpointID"}]
    get:
      tags: [endpoint]
      operationId: getEndpointCounters
      summary: |
        The traffic of the flows that each rule allowed: of open flows, and of those that ended since the agent started. A flow
        that was evicted from a full connection table is not counted.
      responses:
        "200":
          description: The counters, ingress first, by rule.
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/RuleCounter"}}}}
        default: {$ref: "#/components/responses/Error"}
  /endpoint/{id}/healthz:
    parameters: [{$ref: "#/components/parameters/EndpointID"}]
    get:
      tags: [endpoint]
      operationId: getEndpointHealthz
      summary: Whether the endpoint works, and the parts that do not.
      responses:
        "200":
          description: The health.
          content: {application/json: {schema: {$ref: "#/components/schemas/EndpointHealth"}}}
        default: {$ref: "#/components/responses/Error"}

  /identity:
    get:
      tags: [policy]
      operationId: listIdentities
      summary: The identities known on this node by number, reserved ones included.
      parameters:
        - {name: label, in: query, description: "Only identities that have all of these labels, as source:key=value.", schema: {type: array, items: {type: string}}}
      responses:
        "200":
          description: The identities.
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Identity"}}}}
        default: {$ref: "#/components/responses/Error"}
  /identity/{id}:
    get:
      tags: [policy]
      operationId: getIdentity
      summary: One identity.
      parameters:
        - {name: id, in: path, required: true, schema: {type: integer, format: uint32}}
      responses:
        "200":
          description: The identity.
          content: {application/json: {schema: {$ref: "#/components/schemas/Identity"}}}
        default: {$ref: "#/components/responses/Error"}
  /policy:
    get:
      tags: [policy]
      operationId: listPolicies
      summary: The policies in force and the revision they make up.
      responses:
        "200":
          description: The policies, in the order that decides between equal rules.
          content: {application/json: {schema: {$ref: "#/components/schemas/PolicyList"}}}
        default: {$ref: "#/components/responses/Error"}
    put:
      tags: [policy]
      operationId: putPolicy
      summary: Add or replace the objects of a YAML or JSON document, either all of them or none. An object replaces the one with the same kind, namespace and name.
      parameters:
        - {name: file, in: query, description: File name to show in messages and rules., schema: {type: string, maxLength: 4096, x-go-type-skip-optional-pointer: false}}
      requestBody:
        required: true
        content: {application/yaml: {schema: {type: string}}}
      responses:
        "200":
          description: The applied policies, and the revision that contains them.
          content: {application/json: {schema: {$ref: "#/components/schemas/PolicyChange"}}}
        default: {$ref: "#/components/responses/Error"}
  /policy/revision:
    get:
      tags: [policy]
      operationId: getPolicyRevision
      summary: The repository's revision, and the revision that all endpoints have realized.
      responses:
        "200":
          description: The revisions.
          content: {application/json: {schema: {$ref: "#/components/schemas/PolicyRevision"}}}
        default: {$ref: "#/components/responses/Error"}
  /policy/validate:
    post:
      tags: [policy]
      operationId: validatePolicy
      summary: Check a document without applying it. The answer is 200 even if the document is not valid.
      parameters:
        - {name: file, in: query, description: File name to show in messages., schema: {type: string, maxLength: 4096, x-go-type-skip-optional-pointer: false}}
      requestBody:
        required: true
        content: {application/yaml: {schema: {type: string}}}
      responses:
        "200":
          description: The findings.
          content: {application/json: {schema: {$ref: "#/components/schemas/Validation"}}}
        default: {$ref: "#/components/responses/Error"}
  /policy/{kind}/{namespace}/{name}:
    parameters:
      - {name: kind, in: path, required: true, description: Kind of the object., schema: {type: string}}
      - {name: namespace, in: path, required: true, description: "Namespace, or - for a clusterwide kind.", schema: {type: string}}
      - {name: name, in: path, required: true, schema: {type: string}}
    get:
      tags: [policy]
      operationId: getPolicy
      summary: One policy.
      responses:
        "200":
          description: The policy.
          content: {application/json: {schema: {$ref: "#/components/schemas/Policy"}}}
        default: {$ref: "#/components/responses/Error"}
    delete:
      tags: [policy]
      operationId: deletePolicy
      summary: Delete one policy.
      responses:
        "200":
          description: The deleted policy, and the revision without it.
          content: {application/json: {schema: {$ref: "#/components/schemas/PolicyChange"}}}
        default: {$ref: "#/components/responses/Error"}
  /source:
    get:
      tags: [policy]
      operationId: listSources
      summary: The folders that objects are read from, with the state of their files and the versions in force.
      responses:
        "200":
          description: The sources.
          content: {application/json: {schema: {$ref: "#/components/schemas/SourceList"}}}
        default: {$ref: "#/components/responses/Error"}
  /source/accept:
    post:
      tags: [policy]
      operationId: acceptSource
      summary: Confirm that the present content of a folder is intended. Objects that it does not hold any more are deleted; the last good version of a file with a mistake stays in force.
      parameters:
        - {name: path, in: query, required: true, description: "The folder, as it is written in the configuration.", schema: {type: string, maxLength: 4096}}
      responses:
        "200":
          description: The source afterwards.
          content: {application/json: {schema: {$ref: "#/components/schemas/Source"}}}
        default: {$ref: "#/components/responses/Error"}
  /rule/{id}:
    get:
      tags: [policy]
      operationId: getRule
      summary: The rule with this number. Verdicts and map entries carry such numbers.
      parameters:
        - {name: id, in: path, required: true, schema: {type: integer, format: uint32}}
      responses:
        "200":
          description: The rule.
          content: {application/json: {schema: {$ref: "#/components/schemas/Rule"}}}
        default: {$ref: "#/components/responses/Error"}
  /service:
    get:
      tags: [daemon]
      operationId: listServices
      summary: The Services, with the frontends and backends that they have on this node.
      responses:
        "200":
          description: The Services by namespace and name.
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Service"}}}}
        default: {$ref: "#/components/responses/Error"}
  /service/{namespace}/{name}:
    get:
      tags: [daemon]
      operationId: getService
      summary: One Service.
      parameters:
        - {name: namespace, in: path, required: true, schema: {type: string}}
        - {name: name, in: path, required: true, schema: {type: string}}
      responses:
        "200":
          description: The Service.
          content: {application/json: {schema: {$ref: "#/components/schemas/Service"}}}
        default: {$ref: "#/components/responses/Error"}
  /ip:
    get:
      tags: [policy]
      operationId: listIPs
      summary: Prefixes and the identities that they resolve to.
      parameters:
        - {name: ip, in: query, description: Only the entry that applies to this address., schema: {type: string, x-go-type-skip-optional-pointer: false}}
        - {name: identity, in: query, description: Only prefixes with this identity or prefix identity., schema: {type: integer, format: uint32, x-go-type-skip-optional-pointer: false}}
      responses:
        "200":
          description: The entries by prefix.
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/IPEntry"}}}}
        default: {$ref: "#/components/responses/Error"}
  /cluster/nodes:
    get:
      tags: [daemon]
      operationId: listNodes
      summary: The nodes, and how this node reaches their pods.
      responses:
        "200":
          description: The nodes by name.
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Node"}}}}
        default: {$ref: "#/components/responses/Error"}
  /egress:
    get:
      tags: [daemon]
      operationId: getEgress
      summary: The gateways of the egress policies, as this node sees them.
      responses:
        "200":
          description: The present state.
          content: {application/json: {schema: {$ref: "#/components/schemas/Egress"}}}
        default: {$ref: "#/components/responses/Error"}
  /encryption:
    get:
      tags: [daemon]
      operationId: getEncryption
      summary: The keys of this node, and whether its path to each other node is encrypted.
      responses:
        "200":
          description: The state at the last check.
          content: {application/json: {schema: {$ref: "#/components/schemas/Encryption"}}}
        default: {$ref: "#/components/responses/Error"}
  /encryption/rotate:
    post:
      tags: [daemon]
      operationId: rotateKeys
      summary: Give all nodes new keys. The answer does not wait for the other nodes.
      responses:
        "200":
          description: The rotation has begun.
          content: {application/json: {schema: {$ref: "#/components/schemas/Rotation"}}}
        default: {$ref: "#/components/responses/Error"}
  /disruptions:
    get:
      tags: [policy]
      operationId: listDisruptions
      summary: In chained mode, the open connections that enforcement or an uninstall would end.
      responses:
        "200":
          description: The connections by namespace.
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Disruption"}}}}
        default: {$ref: "#/components/responses/Error"}
  /why:
    get:
      tags: [policy]
      operationId: getWhy
      summary: Judge a connection and say which rule decides in each direction. Nothing is sent.
      parameters:
        - {name: from, in: query, required: true, description: "Pod as namespace/name, workload as [namespace/][kind/]name, node as node:name, endpoint id, address, CIDR, name of an outside host, or world.", schema: {type: string, minLength: 1}}
        - {name: to, in: query, required: true, description: "The same as from, or a Service as svc:namespace/name, or an Ingress as ing:namespace/name.", schema: {type: string, minLength: 1}}
        - {name: port, in: query, description: "Destination port, as a number or as a port name of the destination pod or Service. A Service without a port means all its ports; an Ingress takes none. For ICMP the type, as a number or name; by default the echo request.", schema: {type: string, x-go-type-skip-optional-pointer: false}}
        - {name: proto, in: query, description: "Protocol; by default TCP.", schema: {type: string, x-go-type-skip-optional-pointer: false}}
        - {name: http, in: query, description: "An HTTP request to judge, as in GET /path.", schema: {type: string, x-go-type-skip-optional-pointer: false}}
        - {name: host, in: query, description: "The host of that request.", schema: {type: string, x-go-type-skip-optional-pointer: false}}
        - {name: header, in: query, description: "Its headers, each as Name: value.", schema: {type: array, items: {type: string}}}
        - {name: dns, in: query, description: "The name of a DNS query to judge.", schema: {type: string, x-go-type-skip-optional-pointer: false}}
        - {name: serverName, in: query, description: "The server name of a TLS ClientHello to judge, or - for one without a name.", schema: {type: string, x-go-type-skip-optional-pointer: false}}
        - {name: ech, in: query, description: "That ClientHello is encrypted.", schema: {type: boolean, x-go-type-skip-optional-pointer: false}}
        - {name: flow, in: query, description: "An Event in JSON. Its ends are judged with the identities that they had, in place of from and to.", schema: {type: string, x-go-type-skip-optional-pointer: false}}
        - {name: engine, in: query, description: "The name of another plugin that enforces the NetworkPolicies too. A connection then needs its verdict as well.", schema: {type: string, x-go-type-skip-optional-pointer: false}}
        - {name: engineKind, in: query, description: "A further kind that this plugin enforces, such as ClusterNetworkPolicy.", schema: {type: array, items: {type: string}}}
        - {name: each, in: query, description: "Make a part of each connection, for a caller that asks the nodes of the other ends. The text of the whole is then only its first line, and each explanation has an outline.", schema: {type: boolean, x-go-type-skip-optional-pointer: false}}
        - {name: wording, in: query, description: "Word the text and the outline as weir why prints them to a pipe or to a terminal. These words may change.", schema: {type: string, pattern: "^(pipe|terminal)$", x-go-type-skip-optional-pointer: false}}
      responses:
        "200":
          description: The verdict and its reasons.
          content: {application/json: {schema: {$ref: "#/components/schemas/Explanation"}}}
        default: {$ref: "#/components/responses/Error"}
  /fqdn:
    get:
      tags: [policy]
      operationId: getFQDN
      summary: The name selectors of the policies, and the addresses that the DNS proxy has learned.
      parameters:
        - {name: match, in: query, description: "Limits the addresses to those of a name or a pattern, or to one address.", schema: {type: string, x-go-type-skip-optional-pointer: false}}
      responses:
        "200":
          description: Selectors and addresses, sorted.
          content: {application/json: {schema: {$ref: "#/components/schemas/FQDNs"}}}
        default: {$ref: "#/components/responses/Error"}
    delete:
      tags: [policy]
      operationId: deleteFQDN
      summary: Forget DNS answers, which closes their addresses for new connections.
      parameters:
        - {name: match, in: query, required: true, description: "A name or a pattern; * means all.", schema: {type: string}}
      responses:
        "200":
          description: The answers are forgotten.
          content: {application/json: {schema: {$ref: "#/components/schemas/FQDNCleaned"}}}
        default: {$ref: "#/components/responses/Error"}

  /ipam:
    get:
      tags: [ipam]
      operationId: getIPAM
      summary: The pools, with the number of used addresses, and the leases.
      responses:
        "200":
          description: Pools and leases.
          content: {application/json: {schema: {$ref: "#/components/schemas/IPAMStatus"}}}
        default: {$ref: "#/components/responses/Error"}
    post:
      tags: [ipam]
      operationId: postIPAM
      summary: Lease addresses, either all that are requested or none. With expires, the lease ends by itself unless an endpoint takes it over.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/IPAMRequest"}}}
      responses:
        "201":
          description: The lease.
          content: {application/json: {schema: {$ref: "#/components/schemas/Lease"}}}
        default: {$ref: "#/components/responses/Error"}
  /ipam/{ip}:
    delete:
      tags: [ipam]
      operationId: deleteIPAM
      summary: Release the lease that holds this address, with its addresses of both families. Refused (conflict) while an endpoint uses one of them.
      parameters:
        - {name: ip, in: path, required: true, schema: {type: string}}
        - {name: lease, in: query, description: Release only if the address still belongs to this lease., schema: {type: string, x-go-type-skip-optional-pointer: false}}
      responses:
        "204": {description: Nobody holds the address any more.}
        default: {$ref: "#/components/responses/Error"}

components:
  parameters:
    EndpointID:
      name: id
      in: path
      required: true
      description: |
        A number, or PREFIX:VALUE with one of the prefixes cni-attachment-id (container:interface), container-id,
        pod-name (namespace/name), ipv4, ipv6, cilium-local (the number).
      schema: {type: string, minLength: 1, maxLength: 1100}
  responses:
    Error:
      description: "A failure: the action that failed, and the next thing to try."
      content: {application/json: {schema: {$ref: "#/components/schemas/Error"}}}
  schemas:
    Error:
      type: object
      required: [code, text]
      properties:
        code:
          type: string
          description: |
            Stable word, with its HTTP status: invalid-request 400, version-mismatch 400, forbidden 403, not-found 404, conflict 409, too-large 413,
            busy 429 (nothing was done; ask again after the seconds of the header Retry-After),
            exhausted 503, not-ready 503, starting 503 (only reads are answered yet; ask again), internal 500, timeout 504.
        text: {type: string, description: "What failed, on what, and why."}
        next: {type: string, description: The next thing to try.}
        lastStation: {type: string, description: "For an endpoint that failed: the last station that it finished."}
        waitingFor: {type: string, description: "For an endpoint that failed: the station at which it waited."}
    State: {type: string, enum: [ok, starting, warning, failing], x-enum-varnames: [StateOk, StateStarting, StateWarning, StateFailing]}
    Verdict: {type: string, enum: [allow, deny], x-enum-varnames: [VerdictAllow, VerdictDeny]}
    Direction: {type: string, enum: [ingress, egress], x-enum-varnames: [DirectionIngress, DirectionEgress]}
    EndpointState:
      type: string
      description: States of pkg/endpoint/regeneration.
      enum: [restoring, waiting-for-identity, waiting-to-regenerate, regenerating, ready, disconnecting, disconnected, invalid]
      x-enum-varnames: [EndpointRestoring, EndpointWaitingForIdentity, EndpointWaitingToRegenerate, EndpointRegenerating, EndpointReady, EndpointDisconnecting, EndpointDisconnected, EndpointInvalid]
    Status:
      type: object
      required: [verdict, ready, summary, components, version, apiVersion]
      properties:
        verdict: {$ref: "#/components/schemas/State"}
        ready: {type: boolean, description: The agent takes CNI requests.}
        summary: {type: string, description: One sentence for people.}
        components: {type: array, items: {$ref: "#/components/schemas/Component"}}
        endpoints: {$ref: "#/components/schemas/EndpointCounts"}
        openDenials: {type: integer, description: "Connections that this node has denied in the last hour, and that still lack a rule. They are no warning."}
        routing: {type: string, description: "How pods reach other nodes: native or vxlan. Absent on a single node and in chained mode."}
        version: {type: string, description: Software version of the agent.}
        apiVersion: {type: string}
        started: {type: string, format: date-time}
    Breaks:
      type: string
      enum: [nothing, pods, enforcement]
      x-enum-varnames: [BreaksNothing, BreaksPods, BreaksEnforcement]
      description: "The effect of a warning: enforcement (a policy is not enforced as written), pods (the network of a pod is missing, incomplete or wrong), or nothing."
    Component:
      type: object
      required: [name, state]
      properties:
        name: {type: string}
        subject: {type: string, description: "The object of the warning, such as a path or an endpoint, if there can be several warnings with this name."}
        state: {$ref: "#/components/schemas/State"}
        message: {type: string}
        breaks: {$ref: "#/components/schemas/Breaks"}
        next: {type: string, description: The next command to run or thing to try.}
        since: {type: string, format: date-time, description: When the state last changed.}
    EndpointCounts:
      type: object
      required: [total, ready]
      properties:
        total: {type: integer}
        ready: {type: integer}
        degraded: {type: integer, description: "Endpoints whose policy does not fit into the policy map; they deny more than the policy says."}
    Config:
      type: object
      required: [clusterName, nodeName, version, apiVersion, stateDir, runDir, socket, bpffsRoot, mtu, ipv4, ipv6, policyMode, pools, gateway]
      properties:
        clusterName: {type: string}
        ingressPods: {type: string, description: "The entries of the setting ingress-pods, joined by commas."}
        nodeName: {type: string}
        version: {type: string, description: Software version of the agent.}
        apiVersion: {type: string}
        stateDir: {type: string}
        runDir: {type: string, description: Holds the socket and the delete queue.}
        socket: {type: string}
        bpffsRoot: {type: string, description: "Folder on bpffs that holds maps, shapes and endpoints."}
        configFile: {type: string}
        policyDir: {type: string, description: Watched folder of YAML.}
        cniConfDir: {type: string}
        mtu: {type: integer, minimum: 68, maximum: 65535, description: "MTU of the pods' interfaces, in bytes."}
        routeMtu: {type: integer, minimum: 68, maximum: 65535, description: "MTU of the pods' default routes, in bytes; absent without a tunnel."}
        ipv4: {type: boolean}
        ipv6: {type: boolean}
        policyMode: {type: string, enum: [default, always, never], x-enum-varnames: [ModeDefault, ModeAlways, ModeNever]}
        endsLearning: {type: boolean, description: "The agent drops the policy of `weir policy learn` at its deadline."}
        outsideClientsAreWorld: {type: boolean, description: "A client of a node port counts as world, also if another node forwards it."}
        defaultPool: {type: string}
        pools: {type: array, items: {$ref: "#/components/schemas/Pool"}}
        gateway: {$ref: "#/components/schemas/Addressing"}
        options: {type: object, additionalProperties: {type: string}, description: Other settings as text.}
    AgentLog:
      type: object
      required: [levels, lines]
      properties:
        levels: {type: object, additionalProperties: {type: string}, description: The level of each module.}
        lines: {type: array, items: {type: string}, description: The oldest line comes first.}
    Pool:
      type: object
      required: [name]
      properties:
        name: {type: string}
        ipv4: {type: string, description: Prefix.}
        ipv6: {type: string, description: Prefix.}
        gateway4: {type: string}
        gateway6: {type: string}
        total4: {type: integer, format: int64, description: Addresses that can be leased.}
        used4: {type: integer, format: int64}
        total6: {type: integer, format: int64, description: "Addresses that can be leased, 2^63-1 at the most."}
        used6: {type: integer, format: int64}
    Addressing:
      type: object
      properties:
        ipv4: {type: string, maxLength: 15}
        ipv6: {type: string, maxLength: 45}
    PodRef:
      type: object
      required: [namespace, name]
      properties:
        namespace: {type: string, maxLength: 253, pattern: '^[^\x00-\x1f\x7f]*$'}
        name: {type: string, maxLength: 253, pattern: '^[^\x00-\x1f\x7f]*$'}
        uid: {type: string, maxLength: 128, pattern: '^[^\x00-\x1f\x7f]*$'}
    Interface:
      type: object
      required: [hostName, containerName, mac, hostMac]
      properties:
        hostName: {type: string, maxLength: 15, description: The end on the node.}
        hostIndex: {type: integer, minimum: 0, maximum: 2147483647, description: Interface index of the end on the node.}
        containerName: {type: string, maxLength: 15, description: The end in the pod.}
        containerIndex: {type: integer, minimum: 0, maximum: 2147483647}
        mac: {type: string, maxLength: 17, description: "Hardware address of the pod's end. In a request, the address with which the link was made. In an answer, the source address of the last frame that the pod sent from one of its own IP addresses."}
        hostMac: {type: string, maxLength: 17, description: Hardware address of the node's end.}
        mtu: {type: integer, minimum: 0, maximum: 65535, description: Bytes; 0 means not known.}
    EndpointRequest:
      type: object
      required: [containerId, interface, addressing]
      properties:
        containerId: {type: string, minLength: 1, maxLength: 1024}
        netns: {type: string, maxLength: 4096, pattern: '^[^\x00-\x1f\x7f]*$', description: "Path of the pod's network namespace, for people."}
        network: {type: string, maxLength: 1024, pattern: '^[^\x00-\x1f\x7f]*$', description: Name of the CNI network.}
        interface: {$ref: "#/components/schemas/Interface"}
        addressing: {$ref: "#/components/schemas/Addressing"}
        chained: {type: boolean, description: The link and the addresses belong to another plugin. It must equal the setting chained of the agent.}
        leaseId:
          type: string
          maxLength: 64
          description: |
            The lease that the endpoint takes over; it then no longer expires. The lease must belong to the attachment and
            hold the addresses. Without leaseId, the agent leases exactly these addresses to the attachment. It refuses an
            address that is in no pool, belongs to the node, or is leased to somebody else.
        pod: {$ref: "#/components/schemas/PodRef"}
        infraContainerId: {type: string, maxLength: 1024, pattern: '^[^\x00-\x1f\x7f]*$'}
        labels:
          type: object
          description: "Labels from the runtime (args.cni.labels). They count only if there is no Pod object."
          maxProperties: 1024
          additionalProperties: {type: string, maxLength: 4096, pattern: '^[^\x00-\x1f\x7f]*$'}
        bandwidth: {$ref: "#/components/schemas/Bandwidth"}
        sync: {type: boolean, description: "Answer only once the endpoint has been ready, with the policy that was in force at the time of the request or a newer one."}
        timeoutSeconds: {type: integer, minimum: 1, maximum: 600, description: "With sync, the longest time to wait."}
    Endpoint:
      type: object
      required: [id, state, containerId, identity, labels, addressing, interface, policy]
      properties:
        id: {type: integer, format: uint16, minimum: 1, maximum: 65535}
        state: {$ref: "#/components/schemas/EndpointState"}
        stateReason: {type: string, description: Why it is not ready.}
        containerId: {type: string}
        network: {type: string, description: "Name of the CNI network; absent if it is not known."}
        netns: {type: string}
        pod: {$ref: "#/components/schemas/PodRef"}
        identity: {$ref: "#/components/schemas/Identity"}
        labels: {type: array, items: {type: string}, description: "All labels: those of the identity, and those that are only for information."}
        namedPorts: {type: array, items: {$ref: "#/components/schemas/NamedPort"}}
        addressing: {$ref: "#/components/schemas/Addressing"}
        interface: {$ref: "#/components/schemas/Interface"}
        policy: {$ref: "#/components/schemas/EndpointPolicy"}
        bandwidth: {$ref: "#/components/schemas/Bandwidth"}
        created: {type: string, format: date-time}
        lastStation: {type: string, description: The last station passed.}
    Bandwidth:
      type: object
      description: |
        Limits of bandwidth, with the names and units of the CNI capability bandwidth. Ingress is the traffic to the pod,
        egress the traffic from it. A rate of 0 means no limit; other rates are from 1000 to 10^15. For a burst of 0, or of
        2^31-1 and more, the agent chooses one that fits the rate.
      properties:
        ingressRate: {type: integer, minimum: 0, maximum: 1000000000000000, x-go-type: uint64, description: Bits per second.}
        ingressBurst: {type: integer, minimum: 0, maximum: 9223372036854775807, x-go-type: uint64, description: Bits.}
        egressRate: {type: integer, minimum: 0, maximum: 1000000000000000, x-go-type: uint64, description: Bits per second.}
        egressBurst: {type: integer, minimum: 0, maximum: 9223372036854775807, x-go-type: uint64, description: Bits.}
    NamedPort:
      type: object
      required: [name, proto, port]
      properties:
        name: {type: string}
        proto: {type: string}
        port: {type: integer, format: uint16}
    RuleCounter:
      type: object
      required: [direction, rule, packets, bytes]
      properties:
        direction: {$ref: "#/components/schemas/Direction"}
        rule: {$ref: "#/components/schemas/Rule"}
        packets: {type: integer, format: uint64, description: Packets of the flows in both directions.}
        bytes: {type: integer, format: uint64, description: "Bytes of these packets, counted from the network header on."}
    EndpointSettings:
      type: object
      additionalProperties: false
      minProperties: 1
      properties:
        audit: {type: boolean, description: "Whether packets that a rule denies pass and are only reported, by events of type audit.", x-go-type-skip-optional-pointer: false}
        quiet: {type: boolean, description: "Whether no events are sent for connections that the policy allows. Drops are always reported.", x-go-type-skip-optional-pointer: false}
        enforcement: {$ref: "#/components/schemas/EndpointEnforcement"}
        network: {type: string, maxLength: 1024, pattern: '^[^\x00-\x1f\x7f]*$', description: "Name of the CNI network, for an endpoint that has none yet. If the endpoint has another one, the change is refused."}
    EndpointPolicy:
      type: object
      required: [revision, nextRevision, slot, entries, ingress, egress, degraded, audit, quiet, enforcement]
      properties:
        revision: {type: integer, format: uint64, description: Revision that the kernel holds.}
        nextRevision: {type: integer, format: uint64, description: Revision being built; equal to revision when there is nothing to do.}
        slot: {type: integer, format: uint32, description: "Policy slot; 0 denies everything."}
        entries: {type: integer, description: Entries in the slot's map.}
        ingress: {$ref: "#/components/schemas/Enforcement"}
        egress: {$ref: "#/components/schemas/Enforcement"}
        degraded: {type: boolean, description: "The policy does not fit into the policy map, so the endpoint denies more than the policy says."}
        degradedReason: {type: string}
        audit: {type: boolean, description: "Packets that a rule denies pass and are only reported, by events of type audit."}
        quiet: {type: boolean, description: "No events are sent for connections that the policy allows. Drops are always reported."}
        enforcement: {$ref: "#/components/schemas/EndpointEnforcement"}
    EndpointEnforcement:
      type: string
      description: "The endpoint's own mode, or node if it has the mode of the node (policyMode of the configuration)."
      enum: [node, default, always, never]
      x-enum-varnames: [EnforcementNode, EnforcementDefault, EnforcementAlways, EnforcementNever]
    Enforcement:
      type: string
      enum: [enforced, audited, open]
      x-enum-varnames: [Enforced, Audited, Open]
      description: "Whether the direction denies by default: enforced, open if it does not, or audited if it does but audit mode lets denied packets pass."
    Station:
      type: object
      required: [name]
      properties:
        name: {type: string}
        started: {type: string, format: date-time}
        finished: {type: string, format: date-time, description: Absent while the endpoint is at this station.}
        durationMicros: {type: integer, format: int64, description: Microseconds.}
        error: {type: string}
    LogEntry:
      type: object
      required: [time, state, message]
      properties:
        time: {type: string, format: date-time}
        code: {type: string, enum: [ok, warning, failure], x-enum-varnames: [LogOk, LogWarning, LogFailure]}
        state: {type: string}
        station: {type: string}
        message: {type: string}
    EndpointHealth:
      type: object
      required: [overall, bpf, policy, connected]
      properties:
        overall: {$ref: "#/components/schemas/State"}
        bpf: {$ref: "#/components/schemas/State"}
        policy: {$ref: "#/components/schemas/State"}
        connected: {type: boolean, description: The link exists and is up on the node.}
        message: {type: string}
        next: {type: string}
    DeleteResult:
      type: object
      required: [deleted, errors]
      properties:
        deleted: {type: integer}
        errors: {type: integer}
        texts: {type: array, items: {type: string}, description: What could not be removed.}
    Identity:
      type: object
      required: [id, labels]
      properties:
        id: {type: integer, format: uint32}
        labels: {type: array, items: {type: string}}
        references: {type: integer, description: Number of users of the identity on this node.}
        scope: {type: string, description: "reserved, cluster or local."}
    Rule:
      type: object
      required: [id, kind, text]
      properties:
        id: {type: integer, format: uint32, description: 0 where the rule has no number.}
        kind: {type: string, enum: [policy, default-deny, not-isolated, mode-never, mode-always, endpoint-never, endpoint-always, unknown-pod, parser-conflict, host-built-in, local-node, init, unknown], x-enum-varnames: [RulePolicy, RuleDefaultDeny, RuleNotIsolated, RuleModeNever, RuleModeAlways, RuleEndpointNever, RuleEndpointAlways, RuleUnknownPod, RuleParserConflict, RuleHostBuiltIn, RuleLocalNode, RuleInit, RuleUnknown]}
        text: {type: string, description: One line for people.}
        policy: {$ref: "#/components/schemas/PolicyRef"}
        section: {type: string, description: "ingress, ingressDeny, egress or egressDeny."}
        index: {type: integer, description: Position in the section from 0., x-go-type-skip-optional-pointer: false}
        line: {type: integer, description: First line of the rule in the policy's file.}
        log: {type: string, description: Text that the policy adds to the events of its rules.}
        service: {type: string, description: "The Service, as namespace/name, whose DNS cache or load balancer the rule allows because it allows all backends."}
        isolating: {type: array, items: {$ref: "#/components/schemas/PolicyRef"}, description: Policies that cause the default deny.}
        says: {type: string, enum: [allow, deny, pass], x-enum-varnames: [SaysAllow, SaysDeny, SaysPass], description: "The rule's own verdict; only in explanations."}
        why: {type: string, description: "Why the rule did not decide; only for the losers in an explanation."}
    PolicyRef:
      type: object
      required: [kind, name]
      properties:
        kind: {type: string}
        namespace: {type: string}
        name: {type: string}
        file: {type: string}
        line: {type: integer}
    Policy:
      type: object
      required: [ref, subject, isolatesIngress, isolatesEgress, rules]
      properties:
        ref: {$ref: "#/components/schemas/PolicyRef"}
        subject: {type: string, description: Selector of the pods that the policy applies to.}
        isolatesIngress: {type: boolean}
        isolatesEgress: {type: boolean}
        rules: {type: array, items: {$ref: "#/components/schemas/PolicyRule"}}
    PolicyRule:
      type: object
      required: [section, index, direction, verdict]
      properties:
        section: {type: string}
        index: {type: integer}
        line: {type: integer}
        log: {type: string, description: Text that is added to the events of the rule.}
        direction: {$ref: "#/components/schemas/Direction"}
        verdict: {$ref: "#/components/schemas/Verdict"}
        peers: {type: array, items: {type: string}, x-go-type-skip-optional-pointer: false, description: "Absent: anybody. Empty: nobody."}
        ports: {type: array, items: {type: string}, x-go-type-skip-optional-pointer: false, description: "Absent: every port. Empty: none."}
        requests: {type: string, description: "The HTTP requests, DNS queries or TLS server names that the rule allows. Absent: all traffic."}
    PolicyList:
      type: object
      required: [revision, policies]
      properties:
        revision: {type: integer, format: uint64}
        policies: {type: array, items: {$ref: "#/components/schemas/Policy"}}
    SourceState:
      type: string
      description: |
        good: the present version is in force. In all other states the last good version stays in force, if there is one. broken: the
        file has a mistake. never: the file has a mistake, and there is no good version. held: the folder is missing, replaced by
        another one, or empty. gone: the file was removed, but some of its objects are kept. waiting: the file may still be
        incomplete, or counts only after POST /source/accept. lost: the file has a mistake, and the last good version cannot be read.
      enum: [good, broken, never, held, gone, waiting, lost]
      x-enum-varnames: [SourceGood, SourceBroken, SourceNever, SourceHeld, SourceGone, SourceWaiting, SourceLost]
    SourceList:
      type: object
      required: [sources]
      properties:
        sources: {type: array, items: {$ref: "#/components/schemas/Source"}}
    Source:
      type: object
      required: [path, state, files]
      properties:
        path: {type: string, description: "The folder; empty for the policies that came through the API."}
        state: {$ref: "#/components/schemas/SourceState"}
        since: {type: string, format: date-time, description: "When the state began, unless it is good."}
        text: {type: string, description: What is wrong.}
        files: {type: array, items: {$ref: "#/components/schemas/SourceFile"}}
    SourceFile:
      type: object
      required: [path, state]
      properties:
        path: {type: string}
        state: {$ref: "#/components/schemas/SourceState"}
        since: {type: string, format: date-time, description: "When the state began, unless it is good."}
        text: {type: string, description: What is wrong.}
        lastGood: {type: string, format: date-time, description: "When the version in force was read; absent if nothing of the file is in force."}
        sha256: {type: string, description: SHA-256 checksum of the version in force.}
        keeps: {type: array, items: {type: string}, description: Objects that are not in the file any more but are still in force.}
    PolicyChange:
      type: object
      required: [revision, policies]
      properties:
        revision: {type: integer, format: uint64}
        policies: {type: array, items: {$ref: "#/components/schemas/PolicyRef"}}
    PolicyRevision:
      type: object
      required: [revision, realized]
      properties:
        revision: {type: integer, format: uint64}
        realized: {type: integer, format: uint64, description: "Revision that all endpoints have realized; without endpoints, the repository's revision. It does not grow while the kernel lacks prefixes that policies name."}
    Validation:
      type: object
      required: [valid, policies, problems]
      properties:
        valid: {type: boolean}
        policies: {type: array, items: {$ref: "#/components/schemas/PolicyRef"}}
        problems: {type: array, items: {$ref: "#/components/schemas/Problem"}}
    Service:
      type: object
      required: [namespace, name]
      properties:
        namespace: {type: string}
        name: {type: string}
        affinitySeconds: {type: integer, format: uint32, description: How long a client keeps its backend after its last new connection.}
        frontends: {type: array, items: {$ref: "#/components/schemas/ServiceFrontend"}}
        sourceRanges: {type: array, items: {type: string}, description: The prefixes of the outside clients that may connect; absent if all may.}
        forwarding: {type: string, description: How far direct forwarding holds. It is absent unless a setting or annotation asks for it.}
        note: {type: string, description: Why the Service needs no frontends.}
        notices: {type: array, items: {type: string}, description: "Differences from kube-proxy that may be harmless, each with its remedy."}
        problems: {type: array, items: {type: string}, description: "Parts that are not in force, each with its reason."}
        announcements: {type: array, items: {$ref: "#/components/schemas/ServiceAnnouncement"}, description: "One for each load balancer address, if the agent has an announce-table."}
        speaker: {type: array, items: {$ref: "#/components/schemas/SpeakerAnnouncement"}, description: "What this node's speaker says about the addresses, if the agent has the setting speaker."}
    SpeakerAnnouncement:
      type: object
      properties:
        address: {type: string, description: It is absent if the entry concerns the whole Service.}
        protocol: {type: string, description: L2 or BGP. It is absent if neither applies.}
        node: {type: string, description: The node that announces the address. For BGP it is always this one.}
        peer: {type: string, description: The router of the BGP session.}
        withheld: {type: string, description: Why the address is not announced in this way. It is absent if it is.}
    ServiceAnnouncement:
      type: object
      required: [address]
      properties:
        address: {type: string}
        withheld: {type: string, description: Why the table has no route to the address. It is absent if the table has one.}
    ServiceFrontend:
      type: object
      required: [address, proto]
      properties:
        name: {type: string, description: Name of the port.}
        address: {type: string, description: "Address and port, such as 10.96.0.10:53."}
        proto: {type: string}
        kind: {type: string, description: "One of ClusterIP, NodePort, LoadBalancer, HostPort and ExternalIP."}
        backends: {type: array, items: {$ref: "#/components/schemas/ServiceBackend"}, description: For the pods and processes of this node.}
        outsideBackends: {type: array, items: {$ref: "#/components/schemas/ServiceBackend"}, description: "For all other clients, if externalTrafficPolicy is Local."}
    ServiceBackend:
      type: object
      required: [address]
      properties:
        address: {type: string, description: Address and port. The port is 0 if the backend lacks it.}
        pod: {type: string, description: The pod as namespace/name.}
        unused: {type: string, description: Why the backend gets no new connections. It is absent if the backend gets them.}
    Problem:
      type: object
      required: [text]
      properties:
        file: {type: string}
        line: {type: integer}
        field: {type: string, description: "Path of the field, such as spec.egress[0].toFQDNs."}
        text: {type: string}
        warning: {type: boolean, description: "This is only a warning, and the object is valid."}
    Node:
      type: object
      required: [name]
      properties:
        name: {type: string}
        local: {type: boolean, description: The agent runs on this node.}
        addresses: {type: array, items: {type: string}}
        paths: {type: array, items: {$ref: "#/components/schemas/NodePath"}}
        probes: {type: array, items: {$ref: "#/components/schemas/NodeProbe"}}
    NodeProbe:
      type: object
      description: The last result of the probes of one address.
      required: [path, address, result, time]
      properties:
        path: {type: string, description: "node, or pods for the node's gateway address."}
        address: {type: string}
        result: {type: string, description: "One of ok, lost, one-way, mtu-hole, no-tcp and no-icmp."}
        meaning: {type: string, description: Absent for ok.}
        time: {type: string, format: date-time}
    Disruption:
      type: object
      description: Open connections between two ends that the policy of one of them would end.
      required: [namespace, at, effect, from, to, port, protocol, connections, rule]
      properties:
        namespace: {type: string, description: "Of the pod whose policy decides; empty if the enforcement of any namespace has this effect."}
        at: {type: string, description: "Either enforcement or uninstall."}
        effect: {type: string, description: "One of cut (denied), reset (they enter or leave the proxy) and unjudged (rule says why)."}
        from: {type: string}
        to: {type: string, description: "For a Service, the backend."}
        port: {type: integer}
        protocol: {type: string}
        connections: {type: integer}
        rule: {type: string, description: "The direction and the rule that decides, for people."}
        needsLookup: {type: boolean, description: "The connections were judged by their address, but a DNS name may allow them."}
        seen: {type: string, description: "Set by weir check enforcement for a line from the history, whose connections is 0: when it was seen, for people."}
        request: {type: string, description: "Likewise, for a request to the proxy."}
        reason: {type: string, description: "The drop reason, for packets that passed in audit and that no policy can allow. Their connections is 0."}
        lastSeen: {type: string, format: date-time, description: "With reason, when such a packet last passed."}
    NodePath:
      type: object
      description: The way to one pod prefix of a node.
      required: [prefix, state]
      properties:
        prefix: {type: string}
        state: {type: string, description: "One of local, direct, tunnel, routed, unreachable, overlapping, refused and off; later versions may add others."}
        via: {type: string, description: "Address of the next hop, or of the other end of the tunnel."}
        problem: {type: string, description: "The reason for unreachable, overlapping and refused, or for a path that is not encrypted."}
        encryption: {type: string, description: "As state in EncryptionPeer; absent if encryption is off."}
        lastHandshake: {type: string, format: date-time}
    Egress:
      type: object
      required: [enabled, gateways]
      properties:
        enabled: {type: boolean, description: "The setting enable-egress-gateway."}
        gateways: {type: array, items: {$ref: "#/components/schemas/EgressGateway"}, description: "By the name of the policy."}
        drops: {type: array, items: {$ref: "#/components/schemas/EgressDrops"}}
    EgressGateway:
      type: object
      required: [policy, pods]
      properties:
        policy: {type: string}
        destinations: {type: array, items: {type: string}}
        excluded: {type: array, items: {type: string}}
        failover: {type: string, description: "address or node; absent without failover."}
        candidates: {type: array, items: {type: string}, description: "The nodes that may be the gateway."}
        node: {type: string, description: "The node to which packets go now."}
        egressIP: {type: string}
        interface: {type: string}
        addresses: {type: array, items: {type: string}, description: "From which this node sends, if it is a candidate."}
        pods: {type: integer, description: "Of this node, that use the gateway."}
        problem: {type: string, description: "Why packets are dropped."}
    EgressDrops:
      type: object
      required: [reason, packets]
      properties:
        reason: {type: string}
        packets: {type: integer, format: uint64}
    EgressPath:
      type: object
      description: The way of an allowed connection through an egress gateway.
      required: [policy]
      properties:
        policy: {type: string, x-order: 1, description: "The name of the CiliumEgressGatewayPolicy."}
        gateway: {type: string, x-order: 2, description: "The node, or words for the possible ones."}
        source: {type: string, x-order: 3, description: "The source address, or words if only the gateway knows it."}
        problem: {type: string, x-order: 4, description: "Why the packets are dropped."}
    Encryption:
      type: object
      required: [mode]
      properties:
        mode: {type: string, description: "One of off, migrate and wireguard."}
        leaving: {type: boolean, description: "The mode is off, but the devices stay until no other node sends to them."}
        store: {type: string, description: "Where the public keys are exchanged, for people."}
        generation: {type: integer, description: "Of the newest key; absent if the node has none."}
        publicKey: {type: string}
        rotating: {type: boolean, description: "The node still has its former key too."}
        waitsFor: {type: array, items: {type: string}, description: "Nodes that hold the rotation up."}
        problems: {type: array, items: {type: string}}
        peers: {type: array, items: {$ref: "#/components/schemas/EncryptionPeer"}}
    EncryptionPeer:
      type: object
      required: [node, state]
      properties:
        node: {type: string}
        state: {type: string, description: "One of encrypted, waiting (for a handshake), closed (the nodes share no key) and plain. No packet passes while it is waiting or closed."}
        problem: {type: string, description: "The reason for all states but encrypted."}
        generation: {type: integer, description: "Of the keys in use."}
        publicKey: {type: string}
        endpoint: {type: string}
        lastHandshake: {type: string, format: date-time}
        received: {type: integer, format: int64, description: "Bytes, by these keys."}
        sent: {type: integer, format: int64}
    Rotation:
      type: object
      required: [generation]
      properties:
        generation: {type: integer, description: "Of the new keys."}
    IPEntry:
      type: object
      required: [prefix, identity, source]
      properties:
        prefix: {type: string}
        identity: {type: integer, format: uint32, description: Who is at the address.}
        prefixIdentity: {type: integer, format: uint32, description: "Where the address is; absent if no prefix of a policy covers it."}
        labels: {type: array, items: {type: string}}
        source: {type: string}
    IPAMRequest:
      type: object
      required: [owner]
      properties:
        owner:
          type: string
          minLength: 1
          maxLength: 1100
          pattern: '^[^\x00-\x1f\x7f]*$'
          description: |
            Who holds the lease. The CNI plugin gives container:interface. DELETE /endpoint with a container id releases
            the leases of the container, even if no endpoint was made.
        pod: {$ref: "#/components/schemas/PodRef"}
        pool: {type: string, maxLength: 253, pattern: '^[^\x00-\x1f\x7f]*$', description: Pool of the addresses; by default the default pool.}
        ipv4: {type: boolean, description: "Whether to lease an IPv4 address; by default, if the pool has this family.", x-go-type-skip-optional-pointer: false}
        ipv6: {type: boolean, description: "Whether to lease an IPv6 address; by default, if the pool has this family.", x-go-type-skip-optional-pointer: false}
        requested: {type: array, items: {type: string, maxLength: 45}, maxItems: 2, description: "Requested addresses, at most one of each family."}
        expires: {type: boolean, description: The lease ends by itself unless an endpoint takes it over.}
    Lease:
      type: object
      required: [id, owner, pool]
      properties:
        id: {type: string}
        owner: {type: string}
        pool: {type: string}
        ipv4: {type: string}
        ipv6: {type: string}
        gateway4: {type: string}
        gateway6: {type: string}
        prefix4: {type: string, description: "Of the pool. Only in the answer to a request for a lease, like prefix6."}
        prefix6: {type: string}
        expires: {type: string, format: date-time, description: Absent if the lease does not expire.}
    IPAMStatus:
      type: object
      required: [pools, leases]
      properties:
        pools: {type: array, items: {$ref: "#/components/schemas/Pool"}}
        leases: {type: array, items: {$ref: "#/components/schemas/Lease"}}
    Peer:
      type: object
      required: [name, identity]
      properties:
        name: {type: string, description: "namespace/name of a pod, or the address."}
        address: {type: string}
        endpoint: {type: integer, format: uint16}
        identity: {type: integer, format: uint32}
        prefixIdentity: {type: integer, format: uint32}
        labels: {type: array, items: {type: string}}
        hostNetwork: {type: boolean, description: "The pod is in the network of its node, so identity and address are those of the node. No policy selects the pod."}
        judgedOn: {type: string, description: "The other node that enforces the policy of this end. It was not asked, so its verdict is at most predicted."}
    Explanation:
      type: object
      required: [from, to, port, proto, verdict, text]
      properties:
        via: {type: string, description: "The frontend that leads to this backend, as ADDRESS:PORT; then the node that translates it, as in 192.0.2.1:30080 on n1."}
        doubt: {type: string, description: "Why the verdict is unknown unless an end denies, whichever node is asked."}
        from: {$ref: "#/components/schemas/Peer"}
        to: {$ref: "#/components/schemas/Peer"}
        port: {type: integer, format: uint16}
        proto: {type: string}
        verdict: {type: string, pattern: "^(allow|deny|mixed|unknown)$", x-go-type: Verdict, description: "allow or deny; mixed if only some parts are denied; unknown if nothing denies, but another node judges an end and its verdict cannot be predicted."}
        parts: {type: array, items: {$ref: "#/components/schemas/Explanation"}, description: "Present if an end stands for many (a Service, Ingress, outside host, CIDR or world). Each part explains the first of a set of connections that the same rules decide. The whole has the port of its first part, and each direction of that part in which all parts have the same verdict."}
        connections: {type: array, items: {type: string}, description: "In a part: all its connections, for people."}
        notes: {type: array, items: {type: string}, description: "Remarks on how the backends were found."}
        encryption: {type: string, description: "Of the path between the ends, as in Event."}
        gateway: {$ref: "#/components/schemas/EgressPath"}
        egress: {x-go-type-skip-optional-pointer: false, allOf: [{$ref: "#/components/schemas/DirectionVerdict"}]}
        ingress: {x-go-type-skip-optional-pointer: false, allOf: [{$ref: "#/components/schemas/DirectionVerdict"}]}
        predictedEgress: {description: "In place of egress if another node enforces it: the verdict by this node's copy of pods and policies.", x-go-type-skip-optional-pointer: false, allOf: [{$ref: "#/components/schemas/DirectionVerdict"}]}
        predictedIngress: {description: "In place of ingress if another node enforces it: the verdict by this node's copy of pods and policies.", x-go-type-skip-optional-pointer: false, allOf: [{$ref: "#/components/schemas/DirectionVerdict"}]}
        text: {type: string, description: "The whole explanation, in sentences."}
        outline: {x-go-type-skip-optional-pointer: false, allOf: [{$ref: "#/components/schemas/Outline"}]}
    Outline:
      type: object
      required: [question]
      description: "With the parameter each: the pieces of the text that no other field has, for a caller that joins the answers of several nodes. Their wording may change."
      properties:
        question: {type: string, description: "The first line, without the verdict. An explanation with parts has only this."}
        notes: {type: array, items: {type: string}, description: "What the addresses stand for."}
        egress: {$ref: "#/components/schemas/DirectionOutline"}
        ingress: {$ref: "#/components/schemas/DirectionOutline"}
        mayEndAtGateway: {type: boolean, description: "The destination may be an address of the egress gateway, which only that node knows."}
        remarks: {type: array, items: {type: string}, description: "The last lines, about the way between the ends."}
    DirectionOutline:
      type: object
      required: [name]
      properties:
        name: {type: string, x-order: 1, description: "Of the end whose policy judges."}
        decision: {type: string, x-order: 2, description: "The verdict and its cause. Absent if the end is not judged."}
        reason: {type: string, x-order: 3, description: "Why the end is not judged. Absent if it is just not a pod of this node."}
        details: {type: array, x-order: 4, items: {type: string}, description: "The lines below the decision, without the changes."}
        audited: {type: boolean, x-order: 5, description: "The policy denies, but audit mode lets the connection pass."}
    AllowedRequests:
      type: object
      required: [rule, text]
      properties:
        rule: {$ref: "#/components/schemas/Rule"}
        text: {type: string, description: "The requests that the rule allows, for people."}
    FQDNs:
      type: object
      required: [selectors, addresses]
      properties:
        selectors: {type: array, items: {$ref: "#/components/schemas/FQDNSelector"}}
        addresses: {type: array, items: {$ref: "#/components/schemas/FQDNAddress"}}
    FQDNSelector:
      type: object
      required: [selector, policies, addresses]
      properties:
        selector: {type: string, description: A name or a pattern of toFQDNs.}
        policies: {type: array, items: {$ref: "#/components/schemas/PolicyRef"}}
        identities: {type: array, items: {type: integer, format: uint32}, description: Of all sets of selectors that have this one.}
        addresses: {type: integer, description: The number of addresses that it selects now.}
    FQDNAddress:
      type: object
      required: [name, address, ttl, seen, expires]
      properties:
        name: {type: string}
        address: {type: string}
        identity: {type: integer, format: uint32, description: Absent if the kernel does not have the address.}
        selectors: {type: array, items: {type: string}, description: "That select the address, by this name or another."}
        ttl: {type: integer, description: "Seconds, as the server gave them."}
        seen: {type: string, format: date-time, description: Time of the last answer.}
        expires: {type: string, format: date-time, description: "End of the TTL or of the minimum TTL, whichever is later. Use prolongs it, and open connections outlive it."}
        server: {type: string, description: Address and port of the DNS server. Absent for an answer that counts for all pods.}
        askedBy: {type: string, description: The pod that asked. Absent with server.}
        kept: {type: boolean, description: "It is in that pod's latest answer, so expires moves on until the pod asks again."}
    FQDNCleaned:
      type: object
      required: [addresses]
      properties:
        addresses: {type: integer, description: The number of addresses in the forgotten answers.}
    DirectionVerdict:
      type: object
      required: [verdict, rule]
      description: Absent if the end is not a pod of this node.
      properties:
        verdict: {$ref: "#/components/schemas/Verdict"}
        rule: {$ref: "#/components/schemas/Rule"}
        proxy: {type: string, description: "HTTP, DNS or TLS if the connection passes the proxy. The rule is then the one that sends it there."}
        requests: {type: array, items: {$ref: "#/components/schemas/AllowedRequests"}, description: The rules by which the proxy judges.}
        refusal: {type: string, description: Why the proxy refuses the request of the question.}
        changesHeaders: {type: boolean, description: "At egress, if another node judges the destination: the proxy acts on the headers of the request."}
        headers: {type: array, items: {type: string}, description: "With changesHeaders: those that the destination gets, each as Name: value."}
        losers: {type: array, items: {$ref: "#/components/schemas/Rule"}, description: "Rules that also match but did not decide, strongest first."}
        isolating: {type: array, items: {$ref: "#/components/schemas/PolicyRef"}, description: Policies that isolate the pod in this direction.}
        changes: {type: array, items: {$ref: "#/components/schemas/VerdictChange"}, description: "The smallest changes that would reverse the verdict of the direction, at most one of each kind."}
    VerdictChange:
      type: object
      required: [kind, text, alone]
      properties:
        kind: {type: string, enum: [label, rule], x-enum-varnames: [ChangeLabel, ChangeRule], description: "What would change: a label of a pod, or a rule."}
        text: {type: string, description: "For people, such as: with label app=web on shop/a."}
        alone: {type: boolean, description: "This change alone would also change the verdict of the whole connection, because the other end does not deny."}
        rule: {$ref: "#/components/schemas/Rule"}
    MapList:
      type: object
      required: [maps, totalBytes]
      properties:
        maps: {type: array, items: {$ref: "#/components/schemas/MapInfo"}}
        totalBytes: {type: integer, format: uint64, description: Kernel memory of all maps.}
    MapInfo:
      type: object
      required: [name, type, maxEntries, bytes]
      properties:
        name: {type: string}
        type: {type: string}
        pin: {type: string}
        entries: {type: integer, format: int64, description: Absent if the entries cannot be counted.}
        maxEntries: {type: integer, format: uint32}
        bytes: {type: integer, format: uint64, description: Kernel memory.}
    EventType: {type: string, enum: [drop, verdict, audit, lost, end, l7, agent], description: GET /monitor has only the first four., x-enum-varnames: [EventDrop, EventVerdict, EventAudit, EventLost, EventEnd, EventL7, EventAgent]}
    EventPeer:
      type: object
      required: [identity]
      properties:
        ip: {type: string}
        port: {type: integer, format: uint16}
        identity: {type: integer, format: uint32}
        prefixIdentity: {type: integer, format: uint32, description: Absent if no prefix of a policy covers the address.}
        pod: {type: string, description: "namespace/name, if known."}
        labels: {type: array, items: {type: string}}
        endpoint: {type: integer, format: uint16, description: "Absent if the end is not on this node. Only in GET /flow, like the following fields."}
        workload: {type: string, description: "The pod's controller as Kind/name."}
        service: {type: string, description: namespace/name of the Service through which the client reached this end.}
        names: {type: array, items: {type: string}, description: DNS names that the client resolved to the address.}
        forwarded: {type: boolean, description: "The address is the node's own, and stands for an outside client."}
        answerExpired: {type: string, format: date-time, description: End of the DNS answer that would have allowed a denied connection to the address.}
    FlowEnd:
      type: object
      required: [how, ended, packets, bytes]
      properties:
        how: {type: string, description: "closed, reset, expired, purged, or pushed-out (of a full table; packets and bytes are then 0, and ended is the time at which this was noticed)."}
        opened: {type: string, format: date-time, description: Exact to a second.}
        ended: {type: string, format: date-time, description: "Time of the last packet, exact to a second."}
        packets: {type: integer, format: uint64, description: Of both directions.}
        bytes: {type: integer, format: uint64, description: Of both directions.}
        egress: {$ref: "#/components/schemas/Rule"}
        ingress: {$ref: "#/components/schemas/Rule"}
    FlowRequest:
      type: object
      required: [protocol]
      properties:
        protocol: {type: string, description: "DNS, TLS, or a version of HTTP such as HTTP/1.1."}
        latencyNs: {type: integer, format: int64}
        method: {type: string}
        host: {type: string}
        path: {type: string}
        status: {type: integer}
        query: {type: string, description: The name in a DNS query.}
        queryType: {type: string}
        rcode: {type: integer, description: Absent if 0.}
        addresses: {type: array, items: {type: string}}
        ttl: {type: integer, format: uint32, description: Seconds.}
        serverName: {type: string, description: The name in a TLS ClientHello.}
        ech: {type: boolean, description: "The ClientHello is encrypted, or pretends to be; serverName is its outer name."}
        reason: {type: string, description: "Why the proxy refused the request, or why it got no answer."}
    AgentChange:
      type: object
      required: [kind]
      properties:
        kind: {type: string, description: "agent-started, policy-updated, policy-deleted, endpoint-created, endpoint-built, endpoint-failed or endpoint-deleted."}
        endpoint: {$ref: "#/components/schemas/EventPeer"}
        error: {type: string}
        policy: {$ref: "#/components/schemas/PolicyRef"}
        revision: {type: integer, format: uint64}
    FlowPair:
      type: object
      required: [from, to, port, count, last]
      properties:
        from: {type: string, description: "A workload, pod, DNS name or identity."}
        to: {type: string}
        port: {type: string, description: "Such as 80/TCP, or only the protocol."}
        count: {type: integer, format: uint64, description: "Allowed connections, or denied packets and requests."}
        bytes: {type: integer, format: uint64, description: Of the connections that have ended.}
        last: {type: string, format: date-time}
        why: {type: string, description: The rule or the reason of the last denial.}
    FlowStats:
      type: object
      required: [held, size, seen, rate, lost, types, talkers, denied]
      properties:
        held: {type: integer, format: uint64, description: Flows in the buffer.}
        size: {type: integer, format: uint64, description: Flows that the buffer has room for.}
        seen: {type: integer, format: uint64, description: Flows since the agent started.}
        oldest: {type: string, format: date-time, description: Time of the oldest flow in the summary.}
        rate: {type: number, format: double, description: Flows per second since then.}
        lost: {type: integer, format: uint64, description: Events that were lost since then.}
        types: {type: object, additionalProperties: {type: integer, format: uint64}, description: Flows by type.}
        talkers: {type: array, items: {$ref: "#/components/schemas/FlowPair"}}
        denied: {type: array, items: {$ref: "#/components/schemas/FlowPair"}}
    Event:
      type: object
      required: [time, type]
      properties:
        time: {type: string, format: date-time}
        type: {$ref: "#/components/schemas/EventType"}
        verdict: {$ref: "#/components/schemas/Verdict"}
        direction: {$ref: "#/components/schemas/Direction"}
        endpoint: {type: integer, format: uint16, description: Endpoint that judged or dropped the packet.}
        source: {$ref: "#/components/schemas/EventPeer"}
        destination: {$ref: "#/components/schemas/EventPeer"}
        proto: {type: string}
        icmpType: {type: integer, format: uint8, description: Absent if 0.}
        icmpCode: {type: integer, format: uint8, description: Absent if 0.}
        tcpFlags: {type: string}
        version: {type: integer, format: uint8, description: "Version of the data plane's record. Without it, reply, upstream and midstream are not known."}
        reply: {type: boolean, description: "The dropped packet went to the initiator. In a drop by policy, the source is still the initiator."}
        proxied: {type: boolean, description: The connection goes through the proxy.}
        upstream: {type: boolean, description: The dropped packet was between the proxy and the server.}
        midstream: {type: boolean, description: The packet was a TCP segment without SYN.}
        viaService: {type: boolean, description: "The client connected to a Service. Only in GET /flow."}
        presumed: {type: boolean, description: "kube-proxy chose the backend. The destination is one that enforcement could choose, and has a pod only if there is no other."}
        needsLookup: {type: boolean, description: "In audit, toFQDNs allows the connection by a name that was only watched. Enforcement needs a lookup through the proxy first."}
        encryption: {type: string, description: "Of the path between the ends, as state in EncryptionPeer. Absent if encryption is off, or if the packets do not leave the node."}
        gateway: {$ref: "#/components/schemas/EgressPath"}
        length: {type: integer, format: uint32, description: Bytes of the packet.}
        reason: {type: string, description: Why it was dropped.}
        rule: {$ref: "#/components/schemas/Rule"}
        lost: {type: integer, format: uint64, description: "For the type lost: the number of events that this reader missed, or that were left out because the endpoint exceeded its share of the event ring."}
        uuid: {type: string, description: "Only in GET /flow, like the following fields."}
        node: {type: string, description: cluster/node of the agent.}
        outcome: {type: string, description: "forwarded, redirected (to the proxy), dropped, or audit (denied, but let through)."}
        lostAt: {type: string, description: "kernel, reader, ends, proxy or disk."}
        closed: {$ref: "#/components/schemas/FlowEnd"}
        l7: {$ref: "#/components/schemas/FlowRequest"}
        agent: {$ref: "#/components/schemas/AgentChange"}
