# The HTTP API of a node. Tests compare this file with the decoders and with the responses of real nodes.
# OpenAPI 3.2 could describe the event stream, but few tools support it, so this file uses 3.1.
openapi: 3.1.0
info:
  title: leasehold
  version: '1'
  license: {name: Apache-2.0, identifier: Apache-2.0}
  summary: Leases with fencing tokens, replicated with Raft.
  description: |
    A named lease has at most one holder at a time. The holder keeps the lease by renewing it; otherwise it expires.
    Each successful acquire creates a grant, which is *live* until it is released, expires, is reclaimed or is revoked.
    Every grant has a fencing token, which lets the protected resource refuse a holder that has been replaced. A
    *waiter* is an acquire that waits in the queue of a lease. A *lock delay* is an optional period after an expiry or
    a revoke in which nobody can acquire the lease.

    * Requests and responses are JSON. Durations are whole milliseconds, in fields whose names end in `_ms`. Wall-clock
      times are only for people to read.
    * A duration in a request body may have any notation of a whole number, such as `60000`, `60000.0` or `6e4`. Every
      other integer must be in plain digits, because a token or a log index in floating point may have been rounded.
    * Requests are validated strictly. A field or parameter that is unknown, repeated, null, of the wrong type or out of
      bounds causes a 400 `invalid_argument` response that names it. The server never changes a value that a client has
      sent. It ignores the content type of a request. In a query, write a plus sign as `%2B` and a space as `%20`, because
      a bare `+` is refused.
    * Later versions may add fields to responses. Ignore the fields that you do not know.
    * A client can send any request to any node. If only the leader can serve the request, the node redirects it with
      307. Follow the redirect with the same method and body.
    * HEAD works wherever GET does. An unsupported method gets `components/responses/MethodNotAllowed`, and an unknown
      path gets `components/responses/NotFound`. A path with an empty, `.` or `..` segment gets
      `components/responses/NotRouted`, and so does a plaintext request to a node that requires TLS.
    * A request may name its intended cluster by sending the `cluster_id` in the header `X-Leasehold-Cluster`. A node of
      another cluster then responds with `components/responses/OtherCluster`, and the request has no effect.
    * A client that does not know that ID yet may send its configured servers in the header `X-Leasehold-Servers`, as
      `host:port,host:port`. If every majority of the leader's voters includes more than half of them, the leader serves the
      request and adds `X-Leasehold-Listed: true`. Otherwise it responds with `OtherCluster`. Other nodes ignore the header.
    * A node that was started with `--keys` requires an API key. The `security` field of an endpoint names the role that
      the key needs. `read` allows reads, `write` also allows writes to the key's names, and `admin` allows everything.
      `[]` marks a public endpoint. A request without a known key gets `components/responses/Unauthenticated`. A request
      whose key does not allow the endpoint or the name gets `components/responses/Forbidden`.
    * On every path, a node without API keys responds with `components/responses/Forbidden` to a host name that it does
      not serve. `docs/operate/security.md` has the rule.
    * A body has at most 64 KiB, and must arrive within 30 seconds. Headers above about 64 KiB get a 431 response in
      plain text. A node closes a connection if the headers do not arrive within 10 seconds, or after 2 minutes without a
      request.
    * `docs/use/api.md` shows how to use these calls. `examples/kube-elector/README.md` describes the Kubernetes routes under
      `/api` and `/apis`.
security: [{}, {key: [read]}, {bearer: [read]}] # the default for all endpoints
servers:
  - url: http://127.0.0.1:8001
    description: Node n1 of `make cluster`.
tags:
  - {name: leases, description: 'Acquire, renew, release and read leases.'}
  - {name: registers, description: Registers are stored values that fencing tokens protect. They are built in so that you can try out fencing.}
  - {name: events, description: The stream of changes to leases and registers.}
  - {name: node, description: 'The status of a node, health checks and cluster administration.'}
  - {name: faults, description: 'Fault injection in the node that receives the request, which must run in lab mode (`--lab`). `docs/use/faults.md` describes each fault.'}

paths:
  /v1/acquire:
    post:
      operationId: acquire
      security: &write [{}, {key: [write]}, {bearer: [write]}]
      tags: [leases]
      summary: Acquire a lease.
      description: >-
        The lease is granted if it is free and has no waiters. Otherwise a request with `wait_ms` joins the lease's
        queue, and stays open until the lease is granted or the wait time has passed. A client that disconnects
        loses its queue position. If the lease has already been granted, the grant stays live. A retry with the same
        `request_id` is safe: it receives the same grant again (`replayed`), keeps its queue position, or learns that
        its grant has ended.
      parameters:
        - $ref: '#/components/parameters/Via'
        - $ref: '#/components/parameters/RequestIDInQuery'
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/AcquireRequest'}}}
      responses:
        '200': {$ref: '#/components/responses/Granted'}
        '307': {$ref: '#/components/responses/NotLeader'}
        '400': {$ref: '#/components/responses/Invalid'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '408': {$ref: '#/components/responses/SlowBody'}
        '409': {$ref: '#/components/responses/NotGranted'}
        '410': {$ref: '#/components/responses/RequestEnded'}
        '413': {$ref: '#/components/responses/LargeBody'}
        '429': {$ref: '#/components/responses/TooMany'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/WriteUnavailable'}
        '504': {$ref: '#/components/responses/Unknown'}
  /v1/renew:
    post:
      operationId: renew
      security: *write
      tags: [leases]
      summary: Renew a lease.
      description: >-
        A renewal restarts the TTL, and is safe to retry. A renewal that changes the value or the TTL can be made
        conditional, so that a delayed attempt cannot restore an old value or TTL.
      parameters:
        - name: X-Leasehold-Unrenewed-Since
          in: header
          description: >-
            The `index` field of an earlier response about the grant. The renewal is refused if the grant has been renewed
            in any way since that index. Every other endpoint refuses this header with 400.
          schema: {$ref: '#/components/schemas/Index'}
        - $ref: '#/components/parameters/Via'
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/RenewRequest'}}}
      responses:
        '200': {$ref: '#/components/responses/Granted'}
        '307': {$ref: '#/components/responses/NotLeader'}
        '400': {$ref: '#/components/responses/Invalid'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '408': {$ref: '#/components/responses/SlowBody'}
        '409': {$ref: '#/components/responses/NotHolder'}
        '410': {$ref: '#/components/responses/LeaseLost'}
        '412': {$ref: '#/components/responses/Renewed'}
        '413': {$ref: '#/components/responses/LargeBody'}
        '429': {$ref: '#/components/responses/QuotaExceeded'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/WriteUnavailable'}
        '504': {$ref: '#/components/responses/Unknown'}
  /v1/renew-many:
    post:
      operationId: renewMany
      security: *write
      tags: [leases]
      summary: Renew many leases of one holder.
      description: >-
        All renewals share one log entry, so the request needs only one commit. The response has one result for each
        renewal, in the order of the request. Some renewals may succeed while others are refused. The request is safe
        to retry. It cannot change a TTL or a value.
      parameters:
        - $ref: '#/components/parameters/Via'
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/RenewManyRequest'}}}
      responses:
        '200':
          description: The result of each renewal. Check `renewed` in every result.
          headers: &commonHeaders
            X-Leasehold-Node: {$ref: '#/components/headers/Node'}
            X-Leasehold-Cluster: {$ref: '#/components/headers/Cluster'}
            X-Leasehold-Life: {$ref: '#/components/headers/Life'}
            X-Leasehold-Members: {$ref: '#/components/headers/Members'}
            X-Leasehold-Term: {$ref: '#/components/headers/Term'}
            X-Leasehold-Index: {$ref: '#/components/headers/Index'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RenewMany'}
              examples:
                partly_refused:
                  value:
                    {"results":[{"name":"demo/many-a","token":12,"renewed":true,"ttl_ms":60000,"remaining_ms":59999},{"name":"demo/many-b","token":1,
                     "renewed":false,"code":"lease_lost",
                     "detail":"lease is lost: this lease has no grant with token 1, either live or among the last 1024 that ended (no such grant); stop the work that the lease protected, and acquire it again to get a new token"}],
                     "term":2,"index":13}
        '307': {$ref: '#/components/responses/NotLeader'}
        '400': {$ref: '#/components/responses/Invalid'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '408': {$ref: '#/components/responses/SlowBody'}
        '413': {$ref: '#/components/responses/LargeBody'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/WriteUnavailable'}
        '504': {$ref: '#/components/responses/Unknown'}
  /v1/release:
    post:
      operationId: release
      security: *write
      tags: [leases]
      summary: Release a lease.
      description: >-
        A release ends a grant. If the lease has waiters, the same log entry grants the lease to the first waiter. A
        repeated release succeeds as long as the grant is among the last 1,024 grants that ended.
      parameters:
        - $ref: '#/components/parameters/Via'
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/ReleaseRequest'}}}
      responses:
        '200':
          description: The grant has ended.
          headers: *commonHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Release'}
              examples:
                released: {value: {"name":"demo/release","token":14,"index":15,"already":false}}
                repeated: {value: {"name":"demo/release","token":14,"index":15,"already":true}}
        '307': {$ref: '#/components/responses/NotLeader'}
        '400': {$ref: '#/components/responses/Invalid'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '408': {$ref: '#/components/responses/SlowBody'}
        '409': {$ref: '#/components/responses/NotHolder'}
        '410': {$ref: '#/components/responses/LeaseLost'}
        '413': {$ref: '#/components/responses/LargeBody'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/WriteUnavailable'}
        '504': {$ref: '#/components/responses/Unknown'}
  /v1/batch:
    post:
      operationId: batch
      security: *write
      tags: [leases]
      summary: Send several calls in one request.
      description: >-
        A batch contains acquires, renewals and releases, which may have different holders. An acquire in a batch
        cannot wait. The calls are applied in order.
        Each call has its own log entry and its own result, and a refused call does not affect the other calls.
        However, if the body is not valid JSON, even inside one call, the response is 400 and no call is applied. A
        batch is safe to retry if every acquire has a `request_id`. An acquire gets 504 while an earlier attempt of it is
        in the queue, and must then be retried outside a batch.
      parameters:
        - $ref: '#/components/parameters/Via'
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/BatchRequest'}}}
      responses:
        '200':
          description: The result of each call. Check every result for a `problem`.
          headers: *commonHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Batch'}
              examples:
                partly_refused:
                  value:
                    {"results":[{"acquire":{"name":"demo/batch-a","holder":"alice","token":20,"ttl_ms":60000,"remaining_ms":59999,"value":"",
                     "request_id":"alice-2","replayed":false,"cluster_id":"cc94878f21d10821","term":2,"index":20,"generation":20}},{"problem":{"type":"about:blank",
                     "title":"Bad Request","status":400,"code":"invalid_argument",
                     "detail":"token is missing; required: name, holder, token; the response to the acquire contains the token, and GET /v1/leases/NAME shows it",
                     "field":"token"}}]}
        '307': {$ref: '#/components/responses/NotLeader'}
        '400': {$ref: '#/components/responses/Invalid'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '408': {$ref: '#/components/responses/SlowBody'}
        '413': {$ref: '#/components/responses/LargeBody'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/WriteUnavailable'}
  /v1/revoke:
    post:
      operationId: revoke
      security: &admin [{}, {key: [admin]}, {bearer: [admin]}]
      tags: [leases]
      summary: Revoke a grant.
      description: >-
        An operator ends a grant. The request must name the grant's token, so that it cannot end the grant of a later
        holder. A repeated revoke succeeds as long as the grant is among the last 1,024 grants that ended.
      parameters:
        - $ref: '#/components/parameters/Via'
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/RevokeRequest'}}}
      responses:
        '200':
          description: The grant has ended.
          headers: *commonHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Revoke'}
              examples:
                revoked: {value: {"name":"demo/revoke","token":17,"index":18,"already":false}}
        '307': {$ref: '#/components/responses/NotLeader'}
        '400': {$ref: '#/components/responses/Invalid'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '408': {$ref: '#/components/responses/SlowBody'}
        '410': {$ref: '#/components/responses/LeaseLost'}
        '413': {$ref: '#/components/responses/LargeBody'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/WriteUnavailable'}
        '504': {$ref: '#/components/responses/Unknown'}
  /v1/leases/{name}:
    get:
      operationId: lease
      tags: [leases]
      summary: Read one lease.
      description: If nobody uses the lease, the response still has the status 200, and its `state` is `free`.
      parameters:
        - name: name
          in: path
          required: true
          description: The name of the lease or slot. Its slashes need not be escaped.
          schema: {$ref: '#/components/schemas/NameOrSlot'}
        - $ref: '#/components/parameters/Via'
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: The lease. The response to a stale read also has the fields of `StaleRead`.
          headers: *commonHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Lease'}
              examples:
                held:
                  value:
                    {"name":"demo/read","state":"held","holder":"alice","token":21,"ttl_ms":60000,"remaining_ms":59924,
                     "request_id":"r-O7A4TUXV52RT72G4JNOCALEROR","granted_at":"2026-12-26T18:04:37.540Z","renewed_at":"2026-12-26T18:04:37.540Z",
                     "renewals":0,"waiters":0,"cluster_id":"cc94878f21d10821","term":2,"index":21}
                stale:
                  value:
                    {"name":"demo/stale","state":"free","renewals":0,"waiters":0,"cluster_id":"cc94878f21d10821","term":2,"index":3,"stale":true,
                     "applied_index":3,"leader":{"id":"n1","address":"127.0.0.1:8001"},"last_contact_ms":19}
        '307': {$ref: '#/components/responses/NotLeader'}
        '400': {$ref: '#/components/responses/Invalid'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/ReadUnavailable'}
  /v1/leases:
    get:
      operationId: leases
      tags: [leases]
      summary: List the leases and slots that are held or cooling (in a lock delay).
      description: The leases are sorted by name. Free leases are not listed, and a shared lease appears only through its slots.
      parameters:
        - $ref: '#/components/parameters/Via'
        - $ref: '#/components/parameters/Prefix'
        - $ref: '#/components/parameters/Limit'
        - name: after
          in: query
          description: Lists only names that sort after this name. Use the `next` field of the previous page.
          schema: {$ref: '#/components/schemas/PartOfName'}
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: A page of leases.
          headers: *commonHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Leases'}
              examples:
                first_page:
                  value:
                    {"leases":[{"name":"demo/list/a","state":"held","holder":"alice","token":22,"ttl_ms":60000,"remaining_ms":59874,
                     "request_id":"r-6HGXOBT5Z3T2YOETZLIVJCVIQ7","granted_at":"2026-12-26T18:04:37.708Z","renewed_at":"2026-12-26T18:04:37.708Z",
                     "renewals":0,"waiters":0}],"next":"demo/list/a","index":23}
        '307': {$ref: '#/components/responses/NotLeader'}
        '400': {$ref: '#/components/responses/Invalid'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/ReadUnavailable'}
  /v1/requests/{request_id}:
    get:
      operationId: requests
      tags: [leases]
      summary: Look up the outcome of an acquire.
      description: >-
        A client uses this lookup when the response to its acquire was lost. An empty list means that the request is
        not queued, and that it either made no grant or made a grant that the cluster has forgotten. The cluster
        remembers the last 1,024 grants that ended.
      parameters:
        - name: request_id
          in: path
          required: true
          schema: {$ref: '#/components/schemas/RequestID'}
        - name: name
          in: query
          description: Searches only the lease with this name, which is fast regardless of the number of leases.
          schema: {$ref: '#/components/schemas/NameOrSlot'}
        - $ref: '#/components/parameters/Via'
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: The live grants, waiters and recently ended grants that have this request ID.
          headers: *commonHeaders
          content:
            application/json:
              schema: {type: array, items: {$ref: '#/components/schemas/Request'}}
              examples:
                granted: {value: [{"name":"demo/lookup","holder":"alice","state":"granted","token":24,"index":24}]}
        '307': {$ref: '#/components/responses/NotLeader'}
        '400': {$ref: '#/components/responses/Invalid'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/ReadUnavailable'}
  /v1/registers/{name}:
    put:
      operationId: putRegister
      security: *write
      tags: [registers]
      summary: Write to a register.
      description: >-
        A write with a `token` is accepted only if that token is at least as high as the token of every accepted write.
        If the write also names a `lease`, the token must belong to the live grant of that lease. Once a register has
        accepted a token, a write without a token needs `unfenced: true`. A write is not idempotent: a retry writes a
        second time. A write without `lease` gets 400 if its token is higher than the last index of the log, because the
        register would otherwise refuse every real token from then on.
      parameters:
        - $ref: '#/components/parameters/Name'
        - $ref: '#/components/parameters/Via'
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/WriteRequest'}}}
      responses:
        '200':
          description: The write was accepted.
          headers: *commonHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Write'}
              examples:
                fenced:
                  value:
                    {"name":"demo/report","value":"new","index":26,"token":25,"lease":"","fenced":true,"verdict":"accepted","highest_token":25,
                     "accepted":1,"refused":0,"cluster_id":"cc94878f21d10821","term":2}
        '307': {$ref: '#/components/responses/NotLeader'}
        '400': {$ref: '#/components/responses/Invalid'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '408': {$ref: '#/components/responses/SlowBody'}
        '412': {$ref: '#/components/responses/StaleToken'}
        '413': {$ref: '#/components/responses/LargeBody'}
        '428': {$ref: '#/components/responses/TokenRequired'}
        '429': {$ref: '#/components/responses/TooManyRegisters'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/WriteUnavailable'}
        '504': {$ref: '#/components/responses/Unknown'}
    get:
      operationId: getRegister
      tags: [registers]
      summary: Read a register.
      description: >-
        A register that has never been written has an empty value, zero counters and no writes. A linearizable read first
        waits for the outcome of all earlier writes, and gets 503 if the leader does not learn that outcome in time.
      parameters:
        - $ref: '#/components/parameters/Name'
        - $ref: '#/components/parameters/Via'
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: The register. The response to a stale read also has the fields of `StaleRead`.
          headers: *commonHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Register'}
              examples:
                written:
                  value:
                    {"name":"demo/note","value":"hello","highest_token":0,"accepted":1,"refused":0,"writes":[{"index":28,"token":0,"lease":"",
                     "verdict":"accepted","at":"2026-12-26T18:04:38.443Z"}],"cluster_id":"cc94878f21d10821","term":2,"index":28}
        '307': {$ref: '#/components/responses/NotLeader'}
        '400': {$ref: '#/components/responses/Invalid'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/ReadUnavailable'}
  /v1/events:
    get:
      operationId: events
      tags: [events]
      summary: Stream events until the client disconnects.
      description: >-
        Any node serves the stream from the log entries that it has applied. The server disconnects a client that reads
        nothing for 10 s, or that stops reading and falls more than 1,000 entries behind. The client can then resume the
        stream. `leader` events and heartbeats are sent regardless of `prefix`.
      parameters:
        - $ref: '#/components/parameters/Via'
        - name: since
          in: query
          description: >-
            The stream begins after this index, which may be in the future. The value 0 requests all events. If the node
            has discarded any of the requested events, it responds with 410. By default, the stream has only new events.
          schema: {$ref: '#/components/schemas/Index'}
        - $ref: '#/components/parameters/Prefix'
        - name: Last-Event-ID
          in: header
          description: A browser sends this header when it reconnects. It overrides `since`.
          schema: {$ref: '#/components/schemas/Index'}
      responses:
        '200':
          description: >-
            A stream of server-sent events. Each event has its kind in `event:` and one JSON object in `data:`. Every
            event except `compacted` also has an `id:` to resume from, which is the index of the log entry, or the
            `since` of a heartbeat. A heartbeat is sent at the start of the stream and then every second. Some ID lines
            are hidden, which means that they start with a colon and a carriage return. A browser ends the line at the
            carriage return and reads the ID. A client that ends lines only at line feeds reads just a comment. The ID
            of a heartbeat is hidden, because some clients mistake every event with an ID for a log event. In an event
            with `more`, a hidden ID with the previous index follows the ordinary ID. A browser whose connection breaks
            inside an entry therefore receives the whole entry again. The stream ends after a `compacted` event. The
            client should then list the leases, and pass the `index` of the list's first page as `since`.
          headers: *commonHeaders
          content:
            text/event-stream:
              schema: {type: string}
              # The schema of the data for each kind of event. OpenAPI 3.1 has no standard field for this.
              x-events:
                heartbeat: {$ref: '#/components/schemas/Heartbeat'}
                compacted: {$ref: '#/components/schemas/Compacted'}
                default: {$ref: '#/components/schemas/Event'}
        '400': {$ref: '#/components/responses/Invalid'}
        '410': {$ref: '#/components/responses/Compacted'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/Overloaded'}
  /v1/status:
    get:
      operationId: status
      tags: [node]
      summary: Show this node's status.
      parameters:
        - $ref: '#/components/parameters/Via'
      responses:
        '200':
          description: The node's role in the cluster and its progress in the log.
          headers: *commonHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Status'}
              examples:
                leader:
                  value:
                    {"id":"n1","address":"127.0.0.1:8001","role":"leader","term":4,"leader":{"id":"n1","address":"127.0.0.1:8001"},
                     "cluster_id":"cc94878f21d10821","life_id":"cc94878f21d10821","last_index":33,"commit_index":33,"applied_index":33,
                     "snapshot_index":0,"state_hash":"bdf4943f7f4f1d60","last_contact_ms":0,"peers":[{"id":"n2","address":"127.0.0.1:8002",
                     "reachable":true,"last_heard_ms":55},{"id":"n3","address":"127.0.0.1:8003","reachable":true,"last_heard_ms":55}],"leases":11,
                     "waiters":0,"registers":2,"version":"dev","uptime_ms":13245,"lab":true,"control":true,"heartbeat_timeout_ms":500}
        '400': {$ref: '#/components/responses/Invalid'}
        '500': {$ref: '#/components/responses/Internal'}
  /v1/cluster:
    get:
      operationId: cluster
      tags: [node]
      summary: List the members of the cluster.
      parameters:
        - $ref: '#/components/parameters/Via'
      responses:
        '200':
          description: The members, according to the latest configuration in this node's log.
          headers: *commonHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Cluster'}
              examples:
                three_nodes:
                  value:
                    {"cluster_id":"cc94878f21d10821","leader":{"id":"n1","address":"127.0.0.1:8001"},"voters":3,"majority":2,"members":[{"id":"n1",
                     "address":"127.0.0.1:8001","suffrage":"voter","reachable":true,"last_heard_ms":0,"behind":0},{"id":"n2","address":"127.0.0.1:8002",
                     "suffrage":"voter","reachable":true,"last_heard_ms":57,"behind":0},{"id":"n3","address":"127.0.0.1:8003","suffrage":"voter",
                     "reachable":true,"last_heard_ms":58,"behind":0}]}
        '400': {$ref: '#/components/responses/Invalid'}
        '500': {$ref: '#/components/responses/Internal'}
  /v1/remove-node:
    post:
      operationId: removeNode
      tags: [node]
      summary: Remove a member permanently.
      description: >-
        An operator removes a node from the cluster. The removed node stops. It may join again with an empty data
        directory, as a new member. If the node is the leader, it transfers leadership first. If the response is lost,
        check the members before you retry, because a node that has joined in the meantime may have the same ID. The
        response is `unsafe_change` if the remaining voters would have no working quorum, and `no_quorum` while another
        change of the members is in progress.
      parameters:
        - $ref: '#/components/parameters/Via'
      security: *admin
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/RemoveNodeRequest'}}}
      responses:
        '200':
          description: The node is no longer a member.
          headers: *commonHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RemoveNode'}
        '307': {$ref: '#/components/responses/NotLeader'}
        '400': {$ref: '#/components/responses/Invalid'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NoMember'}
        '408': {$ref: '#/components/responses/SlowBody'}
        '409': {$ref: '#/components/responses/UnsafeChange'}
        '413': {$ref: '#/components/responses/LargeBody'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/WriteUnavailable'}
        '504': {$ref: '#/components/responses/Unknown'}
  /v1/transfer:
    post:
      operationId: transfer
      tags: [node]
      summary: Transfer leadership to another node.
      description: >-
        An operator transfers leadership, for example before stopping the leader's machine. Holders keep their leases.
        A transfer to the current leader succeeds and changes nothing. The response is `unsafe_change` if the target is not
        a voter, does not respond or is too far behind, or if the cluster has no other voter.
      parameters:
        - $ref: '#/components/parameters/Via'
      security: *admin
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/TransferRequest'}}}
      responses:
        '200':
          description: The new leader.
          headers: *commonHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Transfer'}
              examples:
                transferred: {value: {"leader":{"id":"n3","address":"127.0.0.1:8003"}}}
        '307': {$ref: '#/components/responses/NotLeader'}
        '400': {$ref: '#/components/responses/Invalid'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NoMember'}
        '408': {$ref: '#/components/responses/SlowBody'}
        '409': {$ref: '#/components/responses/UnsafeChange'}
        '413': {$ref: '#/components/responses/LargeBody'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/WriteUnavailable'}
        '504': {$ref: '#/components/responses/Unknown'}
  /v1/log:
    get:
      operationId: log
      tags: [node]
      summary: Show this node's Raft log, decoded.
      parameters:
        - $ref: '#/components/parameters/Via'
        - name: from
          in: query
          description: >-
            The index of the first entry to return. If it is below the node's first entry, the page starts at that
            entry. If it is beyond the last entry, the page is empty.
          schema: {$ref: '#/components/schemas/Index', default: 0}
        - $ref: '#/components/parameters/Limit'
      responses:
        '200':
          description: A page of the log.
          headers: *commonHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Log'}
              examples:
                acquire:
                  value:
                    {"first":1,"last":34,"entries":[{"index":34,"term":4,"at":"2026-12-26T18:04:40.444Z","kind":"acquire","name":"demo/log",
                     "holder":"alice","request_id":"r-YPCIASLVBP4MMCUM4T2SEXT2V3","ttl_ms":60000}]}
        '400': {$ref: '#/components/responses/Invalid'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/Overloaded'}
  /v1/trace:
    get:
      operationId: trace
      tags: [node]
      summary: Show this node's latest Raft messages, role changes and disk writes.
      description: >-
        Only a node that was started with `--lab` records a trace; other nodes respond with `not_found`. The request is
        never redirected. The node keeps the last 1,024 records of elections, log repairs, snapshots and control actions. It
        keeps the last 16,384 other records separately, so that heartbeats cannot overwrite the records of an election.
      parameters:
        - $ref: '#/components/parameters/Via'
        - name: after
          in: query
          description: >-
            The `seq` of the last record that the client has seen. If it is beyond the last record, for example because
            the node has restarted, the page is empty.
          schema: {$ref: '#/components/schemas/Index', default: 0}
        - name: limit
          in: query
          description: The maximum number of records to return.
          schema: {type: integer, minimum: 1, maximum: 20000, default: 2000}
      responses:
        '200':
          description: A page of the trace.
          headers: *commonHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Trace'}
              examples:
                first_record:
                  value:
                    {"node":"n1","boot_id":"2cdd558f05956de1","now_us":14115477,"dropped":0,"more":true,"records":[{"seq":1,"t_us":481040,"type":"role",
                     "term":1,"role":"follower","commit_index":0,"last_index":1}]}
        '400': {$ref: '#/components/responses/Invalid'}
        '404': {$ref: '#/components/responses/NotFound'}
        '503': {$ref: '#/components/responses/Overloaded'}
  /v1/snapshot:
    get:
      operationId: snapshot
      security: *admin
      tags: [node]
      summary: Download a backup of the cluster's state.
      description: >-
        `leasehold snapshot save` writes this backup to a file, and `snapshot restore` creates a cluster from the file.
        The backup contains a hash, which `snapshot inspect` uses to verify that the file is intact.
      parameters:
        - $ref: '#/components/parameters/Via'
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: The lease table as of the log entry that the headers X-Leasehold-Index and X-Leasehold-Term identify.
          headers: *commonHeaders
          content:
            application/octet-stream:
              schema: {type: string}
        '307': {$ref: '#/components/responses/NotLeader'}
        '400': {$ref: '#/components/responses/Invalid'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/ReadUnavailable'}
  /v1/log-level:
    post:
      operationId: setLogLevel
      tags: [node]
      security: *admin
      summary: Change this node's log level temporarily.
      description: After `for_ms`, the node returns to the level that it was started with.
      parameters:
        - $ref: '#/components/parameters/Via'
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/LogLevelRequest'}}}
      responses:
        '200':
          description: The new level is in effect.
          headers: *commonHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/LogLevel'}
              examples:
                debug: {value: {"node":"n1","level":"debug","for_ms":60000,"then":"info"}}
        '400': {$ref: '#/components/responses/Invalid'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '408': {$ref: '#/components/responses/SlowBody'}
        '413': {$ref: '#/components/responses/LargeBody'}
  /v1/control:
    post:
      operationId: control
      tags: [faults]
      security: *admin
      summary: Kill, pause, resume or start the process of a node, show its state, or switch the mode of the cluster.
      description: >-
        The node that receives the request runs the script that `--lab-control` names, one command at a time. The
        request is never redirected and needs no quorum. Without that flag, the path does not exist. A node that kills
        itself sends no response, and a node that pauses itself responds after it is resumed. Once the script has
        started, it continues even if the client disconnects. A request waits up to 30 seconds for its turn, and the script
        may take another 30 seconds.
      parameters:
        - $ref: '#/components/parameters/Via'
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/ControlRequest'}}}
      responses:
        '200':
          description: The script has succeeded.
          headers: *commonHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Control'}
              examples:
                status: {value: {"node":"n2","action":"status","state":"running","output":""}}
        '400': {$ref: '#/components/responses/Invalid'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '408': {$ref: '#/components/responses/SlowBody'}
        '409': {$ref: '#/components/responses/ControlFailed'}
        '413': {$ref: '#/components/responses/LargeBody'}
  /v1/timeout:
    post:
      operationId: timeout
      tags: [faults]
      security: *admin
      summary: Make this node start an election, in manual mode.
      description: >-
        A follower or a candidate starts an election in the next term. A leader and a non-voter respond with 409.
        The request has no body and is never redirected. Without `--lab-manual`, the path does not exist.
      parameters:
        - $ref: '#/components/parameters/Via'
      responses:
        '200':
          description: The election has begun. Its outcome is not known yet.
          headers: *commonHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Timeout'}
        '400': {$ref: '#/components/responses/Invalid'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '408': {$ref: '#/components/responses/SlowBody'}
        '409': {$ref: '#/components/responses/UnsafeChange'}
        '413': {$ref: '#/components/responses/LargeBody'}
        '503': {$ref: '#/components/responses/NotRunning'}
  /v1/compact:
    post:
      operationId: compact
      tags: [faults]
      security: *admin
      summary: Replace this node's applied entries with a snapshot, in manual mode.
      description: >-
        A node that has applied no entry since it started responds with 409.
        The request has no body and is never redirected. Without `--lab-manual`, the path does not exist.
      parameters:
        - $ref: '#/components/parameters/Via'
      responses:
        '200':
          description: The snapshot is on disk, and the entries that it covers are deleted.
          headers: *commonHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Compaction'}
        '400': {$ref: '#/components/responses/Invalid'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '408': {$ref: '#/components/responses/SlowBody'}
        '409': {$ref: '#/components/responses/UnsafeChange'}
        '413': {$ref: '#/components/responses/LargeBody'}
        '503': {$ref: '#/components/responses/NotRunning'}
  /v1/faults:
    get:
      operationId: faults
      tags: [faults]
      summary: List this node's active faults.
      parameters:
        - $ref: '#/components/parameters/Via'
      responses:
        '200': {$ref: '#/components/responses/Faults'}
        '400': {$ref: '#/components/responses/Invalid'}
        '403': {$ref: '#/components/responses/NoLab'}
    post:
      operationId: beginFault
      security: *admin
      tags: [faults]
      summary: Inject a fault into this node for a limited time.
      description: >-
        A fault ends automatically after its duration, or when the node stops. A fault on the link to `clients` may
        stall every HTTP request, including a request to heal the fault. In that case, wait until the fault ends.
      parameters:
        - $ref: '#/components/parameters/Via'
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/FaultRequest'}}}
      responses:
        '200':
          description: The fault is active.
          headers: *commonHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Fault'}
              examples:
                slow_disk:
                  value:
                    {"id":"f1","remaining_ms":60000,"fault":"slow_fsync","delay_ms":20,"duration_ms":60000}
        '400': {$ref: '#/components/responses/Invalid'}
        '403': {$ref: '#/components/responses/NoLab'}
        '408': {$ref: '#/components/responses/SlowBody'}
        '413': {$ref: '#/components/responses/LargeBody'}
    delete:
      operationId: healFaults
      security: *admin
      tags: [faults]
      summary: Heal all faults of this node.
      parameters:
        - $ref: '#/components/parameters/Via'
      responses:
        '200': {$ref: '#/components/responses/Faults'}
        '400': {$ref: '#/components/responses/Invalid'}
        '403': {$ref: '#/components/responses/NoLab'}
        '408': {$ref: '#/components/responses/SlowBody'}
        '413': {$ref: '#/components/responses/LargeBody'}
  /v1/faults/{id}:
    delete:
      operationId: healFault
      security: *admin
      tags: [faults]
      summary: Heal one fault of this node.
      parameters:
        - name: id
          in: path
          required: true
          schema: {type: string, minLength: 1, maxLength: 64}
        - $ref: '#/components/parameters/Via'
      responses:
        '200': {$ref: '#/components/responses/Faults'}
        '400': {$ref: '#/components/responses/Invalid'}
        '403': {$ref: '#/components/responses/NoLab'}
        '404': {$ref: '#/components/responses/NoFault'}
        '408': {$ref: '#/components/responses/SlowBody'}
        '413': {$ref: '#/components/responses/LargeBody'}
  /metrics:
    get:
      operationId: metrics
      tags: [node]
      summary: Show this node's metrics for Prometheus.
      parameters:
        - $ref: '#/components/parameters/Via'
      responses:
        '200':
          description: The metrics in the Prometheus text format 0.0.4, with a help line for each metric.
          headers: *commonHeaders
          content:
            text/plain; version=0.0.4; charset=utf-8:
              schema: {type: string}
        '400': {$ref: '#/components/responses/Invalid'}
        '500': {$ref: '#/components/responses/Internal'}
  /livez:
    get:
      operationId: livez
      security: []
      tags: [node]
      summary: Check whether the process is running.
      parameters:
        - $ref: '#/components/parameters/Via'
      responses:
        '200':
          description: The process is running.
          headers: *commonHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Live'}
              examples:
                live: {value: {"live":true}}
        '400': {$ref: '#/components/responses/Invalid'}
  /readyz:
    get:
      operationId: readyz
      security: []
      tags: [node]
      summary: Check whether this node can serve requests.
      parameters:
        - $ref: '#/components/parameters/Via'
      responses:
        '200':
          description: >-
            This node is the leader, or has caught up with a leader that it can reach. A node that has just joined or moved is not
            ready while the leader is about to promote it, because the cluster needs its vote.
          headers: *commonHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Ready'}
              examples:
                ready: {value: {"ready":true}}
        '400': {$ref: '#/components/responses/Invalid'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/NotReady'}
  /version:
    get:
      operationId: version
      security: []
      tags: [node]
      summary: Show this node's version.
      parameters:
        - name: timeout
          in: query
          description: Has no effect. Kubernetes clients send it with every discovery request.
          schema: {type: string}
        - $ref: '#/components/parameters/Via'
      responses:
        '200':
          description: The version of leasehold, and the version of Go that built it.
          headers: *commonHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Version'}
              examples:
                built: {value: {"version":"dev","go":"go1.27.5","gitVersion":"v0.0.0-leasehold"}}
        '400': {$ref: '#/components/responses/Invalid'}
        '500': {$ref: '#/components/responses/Internal'}
  /openapi.yaml:
    get:
      operationId: openapi
      security: []
      tags: [node]
      summary: Download this API description.
      parameters:
        - $ref: '#/components/parameters/Via'
      responses:
        '200':
          description: OpenAPI 3.1, as YAML.
          headers: *commonHeaders
          content:
            application/yaml:
              schema: {type: string}
        '400': {$ref: '#/components/responses/Invalid'}
  /:
    get:
      operationId: welcome
      security: []
      tags: [node]
      summary: List the endpoints. A browser, which accepts text/html, gets the web UI instead.
      description: The web UI loads its own files from `/web/`, which needs no API key.
      parameters:
        - $ref: '#/components/parameters/Via'
      responses:
        '200':
          description: The list of endpoints, as plain text.
          headers: *commonHeaders
          content:
            text/plain; charset=utf-8:
              schema: {type: string}
        '400': {$ref: '#/components/responses/Invalid'}
        '500': {$ref: '#/components/responses/Internal'}

components:
  securitySchemes:
    key: {type: apiKey, in: header, name: X-Leasehold-Key, description: 'Prefer this header, because HTTP clients keep it when they follow a redirect to the leader.'}
    bearer: {type: http, scheme: bearer, description: Most clients drop this header when they follow a redirect.}
  parameters:
    Via:
      name: via
      in: query
      description: >-
        The ID of the node that redirected the request. The redirect adds this parameter. If a node that is not the
        leader receives a request with `via`, it responds with 503 instead of redirecting again.
      schema: {type: string}
    RequestIDInQuery:
      name: request_id
      in: query
      description: >-
        An alternative to `request_id` in the body. If both are present, they must be equal. The redirect of a waiting
        acquire adds this parameter, so that a client that sent no request ID keeps its queue position.
      schema: {$ref: '#/components/schemas/RequestID'}
    Name:
      name: name
      in: path
      required: true
      description: The name of the register. Its slashes need not be escaped.
      schema: {$ref: '#/components/schemas/Name'}
    Consistency:
      name: consistency
      in: query
      description: >-
        Only the leader serves a `linearizable` read (the default), which reflects every write that completed before the
        request. Any node serves a `stale` read from the entries that it has applied. The result may be arbitrarily old.
        A stale read of a lease, a list of leases or a register has the fields of `StaleRead`, which indicate its age.
      schema: {enum: [linearizable, stale], default: linearizable}
    Prefix:
      name: prefix
      in: query
      description: Selects only names that begin with this prefix.
      schema: {$ref: '#/components/schemas/PartOfName'}
    Limit:
      name: limit
      in: query
      description: The maximum number of items in a page.
      schema: {type: integer, minimum: 1, maximum: 1000, default: 100}

  headers:
    Node:
      required: true
      description: The ID of the responding node.
      schema: {type: string}
    Cluster:
      description: The cluster ID of the responding node. Absent until the node has a cluster.
      schema: {type: string}
    Life:
      description: The `life_id` of the responding node. Absent until the node has a cluster.
      schema: {type: string}
    Members:
      description: >-
        The addresses of the members, as `host:port,host:port`. These are the members that the node knows when it
        responds, even if the request has waited. Absent at a public endpoint, if the API key is refused, and
        while the node knows no leader or is not in the list, unless it has only just lost its leader. Also absent
        if `Host` names another port than the node's address, as it does behind a proxy.
      schema: {type: string}
    Term:
      required: true
      description: The Raft term of the entry at X-Leasehold-Index. For `/v1/status`, it is the node's current term.
      schema: {$ref: '#/components/schemas/Index'}
    Index:
      required: true
      description: >-
        For a read, the log index of the state that was read. For a write, the index of the write's own log entry. For a
        batch, a change of the members, or a request without a known entry, the last entry that the node had applied.
      schema: {$ref: '#/components/schemas/Index'}
    Location:
      required: true
      description: >-
        The URL of the same request on the leader, with `via` added. If the request was waiting on this node, the URL
        also has its `request_id`.
      schema: {type: string, format: uri}
    RetryAfter:
      required: true
      description: "`retry_after_ms` in whole seconds, rounded up."
      schema: {type: integer, minimum: 1}
    Allow:
      required: true
      description: The methods that the path supports.
      schema: {type: string}

  responses:
    Granted:
      description: >-
        The client holds the lease. Count `remaining_ms` from the moment before the request was sent. If the request
        waited or the grant was replayed, the client does not know when the TTL began, so it should renew once before
        it uses the lease. Send the token with every read and write of the resource that the lease protects
        (see docs/use/fencing.md).
      headers: *commonHeaders
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Grant'}
          examples:
            granted:
              value:
                {"name":"demo/acquire","holder":"alice","token":4,"ttl_ms":60000,"remaining_ms":59999,"value":"","request_id":"alice-1",
                 "replayed":false,"cluster_id":"cc94878f21d10821","term":2,"index":4,"generation":4}
            replayed:
              value:
                {"name":"demo/acquire","holder":"alice","token":4,"ttl_ms":60000,"remaining_ms":59940,"value":"","request_id":"alice-1",
                 "replayed":true,"cluster_id":"cc94878f21d10821","term":2,"index":5,"generation":4}
            waited:
              value:
                {"name":"demo/wait","holder":"bob","token":9,"ttl_ms":60000,"remaining_ms":59999,"value":"",
                 "request_id":"r-DHLIBVBA4RLHM2CNGHSGVMGBSS","replayed":false,"cluster_id":"cc94878f21d10821","term":2,"index":9,"generation":9}
            renewed:
              value:
                {"name":"demo/renew","holder":"alice","token":10,"ttl_ms":60000,"remaining_ms":59999,"value":"10.0.0.7:9000",
                 "request_id":"r-LCWDYZR4OJ67B4YXCUO65I5RCV","replayed":false,"cluster_id":"cc94878f21d10821","term":2,"index":11,"generation":10}
    NotLeader:
      description: >-
        Send the same request, with the same method and body, to the URL in Location. The request had no effect, with two
        exceptions. An acquire that was waiting keeps its queue position for a short time, and can be granted during that
        time. A transfer, or the removal of the leader, may already have moved the leadership. In both cases, a request
        that was already redirected can be redirected a second time.
      headers:
        X-Leasehold-Node: {$ref: '#/components/headers/Node'}
        X-Leasehold-Cluster: {$ref: '#/components/headers/Cluster'}
        X-Leasehold-Life: {$ref: '#/components/headers/Life'}
        X-Leasehold-Term: {$ref: '#/components/headers/Term'}
        X-Leasehold-Index: {$ref: '#/components/headers/Index'}
        Location: {$ref: '#/components/headers/Location'}
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [leader]
            properties: {status: {const: 307}, code: {enum: [not_leader]}}
    Invalid:
      description: The request had no effect. `field` names the invalid input, and `detail` says what is expected.
      headers: *commonHeaders
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [field]
            properties: {status: {const: 400}, code: {enum: [invalid_argument]}}
          examples:
            bounds:
              value:
                {"type":"about:blank","title":"Bad Request","status":400,"code":"invalid_argument",
                 "detail":"ttl_ms must be a whole number of milliseconds from 100 to 86400000, not 50","field":"ttl_ms"}
    NotRouted:
      description: >-
        The request had no effect. Either the path has an empty, `.` or `..` segment (`invalid_argument`), or a plaintext request
        reached a node that requires TLS (`tls_required`).
      headers: *commonHeaders
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [field]
            properties: {status: {const: 400}, code: {enum: [invalid_argument, tls_required]}}
    Forbidden:
      description: >-
        The request had no effect. The API key does not allow the request, or the request came from a web page with another
        origin, or the node has no API keys and does not serve the host name of the request.
      headers: *commonHeaders
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 403}, code: {enum: [forbidden]}}
    Unauthenticated:
      description: >-
        The API key is missing, is unknown or has been removed. The request had no effect, unless it was a waiting acquire
        whose key was removed during the wait. Such a request can be granted just before it leaves the queue.
      headers:
        X-Leasehold-Node: {$ref: '#/components/headers/Node'}
        X-Leasehold-Cluster: {$ref: '#/components/headers/Cluster'}
        X-Leasehold-Life: {$ref: '#/components/headers/Life'}
        X-Leasehold-Term: {$ref: '#/components/headers/Term'}
        X-Leasehold-Index: {$ref: '#/components/headers/Index'}
        WWW-Authenticate: {schema: {const: Bearer}}
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 401}, code: {enum: [unauthenticated]}}
    Faults:
      description: >-
        The active faults, in the order in which they began. The response to a DELETE lists the healed faults instead.
      headers: *commonHeaders
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Faults'}
          examples:
            healed:
              value:
                {"node":"n1","faults":[{"id":"f1","remaining_ms":59935,"fault":"slow_fsync","delay_ms":20,"duration_ms":60000}]}
    NoLab:
      description: >-
        The request had no effect. Either this node was not started with `--lab`, or the request came from a web page of another
        origin.
      headers: *commonHeaders
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 403}, code: {enum: [forbidden]}}
    NoFault:
      description: No active fault has this ID. The fault may have ended already.
      headers: *commonHeaders
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 404}, code: {enum: [not_found]}}
    NotFound:
      description: The path does not exist.
      headers: *commonHeaders
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 404}, code: {enum: [not_found]}}
    MethodNotAllowed:
      description: The path does not support this method. The Allow header lists the supported methods.
      headers:
        X-Leasehold-Node: {$ref: '#/components/headers/Node'}
        X-Leasehold-Cluster: {$ref: '#/components/headers/Cluster'}
        X-Leasehold-Life: {$ref: '#/components/headers/Life'}
        X-Leasehold-Term: {$ref: '#/components/headers/Term'}
        X-Leasehold-Index: {$ref: '#/components/headers/Index'}
        Allow: {$ref: '#/components/headers/Allow'}
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 405}, code: {enum: [method_not_allowed]}}
    NoMember:
      description: No member has this node ID.
      headers: *commonHeaders
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 404}, code: {enum: [not_found]}}
    UnsafeChange:
      description: >-
        The request had no effect. The change could stop the cluster permanently, or it cannot succeed. `detail` says why, and
        what to do instead.
      headers: *commonHeaders
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 409}, code: {enum: [unsafe_change]}}
    ControlFailed:
      description: >-
        The script failed, exceeded its time limit, or could not be run. `detail` has the script's message. The script
        may have done part of its work, and the action `status` shows the state of the process.
      headers: *commonHeaders
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 409}, code: {enum: [control_failed]}}
    SlowBody:
      description: The request had no effect. The body took longer than 30 s to arrive. Retry the request.
      headers: *commonHeaders
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 408}, code: {enum: [request_timeout]}}
    NotGranted:
      description: >-
        The lease was not granted, and `lease` shows its state. Retry after `retry_after_ms`, or wait in the queue with
        `wait_ms`. After `wait_timeout`, the request has lost its queue position. `not_upgraded` has no `lease`, and a
        retry succeeds only once every member has reported that it supports slots.
      headers: &commonHeadersAndRetry
        X-Leasehold-Node: {$ref: '#/components/headers/Node'}
        X-Leasehold-Cluster: {$ref: '#/components/headers/Cluster'}
        X-Leasehold-Life: {$ref: '#/components/headers/Life'}
        X-Leasehold-Term: {$ref: '#/components/headers/Term'}
        X-Leasehold-Index: {$ref: '#/components/headers/Index'}
        Retry-After: {$ref: '#/components/headers/RetryAfter'}
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [retry_after_ms, request_id]
            properties: {status: {const: 409}, code: {enum: [held, cooling, wait_timeout, not_upgraded]}}
            if: {properties: {code: {const: not_upgraded}}}
            else: {required: [lease]}
          examples:
            held:
              value:
                {"type":"about:blank","title":"Conflict","status":409,"code":"held",
                 "detail":"lease is held: token 4 is live; retry later, or wait in the queue with wait_ms (--wait on the command line)",
                 "lease":{"name":"demo/acquire","state":"held","holder":"alice","token":4,"ttl_ms":60000,"remaining_ms":59884,
                 "request_id":"alice-1","granted_at":"2026-12-26T18:04:34.803Z","renewed_at":"2026-12-26T18:04:34.803Z","renewals":0,"waiters":0,
                 "cluster_id":"cc94878f21d10821","term":2,"index":6},"retry_after_ms":59885,"request_id":"r-CFLVYJH4X7QRMB3DRMMRTGEXY3"}
    NotHolder:
      description: >-
        The token is live, but it belongs to another holder. Set `holder` to the holder that acquired the lease.
      headers: *commonHeaders
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [lease]
            properties: {status: {const: 409}, code: {enum: [not_holder]}}
    LeaseLost:
      description: >-
        The grant with this token has ended or never existed. If the cluster remembers the grant, `how` and `index` say
        how it ended and at which log entry. `lease` shows the current holder. A holder must stop the work that the lease
        protected, and acquire the lease again to get a new token. For a revoke, this response means that nothing was
        revoked.
      headers: *commonHeaders
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [lease]
            properties: {status: {const: 410}, code: {enum: [lease_lost]}}
          examples:
            revoked:
              value:
                {"type":"about:blank","title":"Gone","status":410,"code":"lease_lost",
                 "detail":"lease is lost: the grant of token 17 ended at index 18 (an operator revoked it at index 18: the job hangs); stop the work that the lease protected, and acquire it again to get a new token",
                 "lease":{"name":"demo/revoke","state":"free","renewals":0,"waiters":0,"last":{"token":17,"holder":"alice","how":"revoked",
                 "reason":"the job hangs","index":18,"at":"2026-12-26T18:04:37.087Z","why":"an operator revoked it at index 18: the job hangs"},
                 "cluster_id":"cc94878f21d10821","term":2,"index":19},"how":"revoked","index":18,"token":17}
    RequestEnded:
      description: The grant that this `request_id` created has ended. Acquire the lease with a new `request_id`.
      headers: *commonHeaders
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [lease, request_id, how, index, token]
            properties: {status: {const: 410}, code: {enum: [request_ended]}}
    Compacted:
      description: The events after `since` are no longer kept. List the leases, and pass the `index` of the list's first page as `since`.
      headers: *commonHeaders
      content: {application/problem+json: {schema: {$ref: '#/components/schemas/Compacted'}}}
    StaleToken:
      description: >-
        The register refused the write. Either the register has accepted a higher token, or the token does not belong
        to the live grant of the lease. In the second case, `how` and `index` say how the grant ended, if the cluster
        remembers the grant. The sender has lost the lease and must stop writing. If the register exists, it records
        the refused write. A token from before a restore is refused too, but only a register with a later token records that.
      headers: *commonHeaders
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 412}, code: {enum: [stale_token]}}
          examples:
            lower_token:
              value:
                {"type":"about:blank","title":"Precondition Failed","status":412,"code":"stale_token",
                 "detail":"token is stale: token 24 came after token 25 had been seen; nothing was written, and the register will never accept this token because it has accepted a higher token",
                 "highest_token":25}
    TokenRequired:
      description: >-
        The request had no effect. The register has accepted a token, and the write has neither `token` nor
        `unfenced: true`. The register does not record this write.
      headers: *commonHeaders
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 428}, code: {enum: [token_required]}}
    Renewed:
      description: >-
        The request had no effect. The grant was renewed at `index`, which is after the index in `X-Leasehold-Unrenewed-Since`.
      headers: *commonHeaders
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [index]
            properties: {status: {const: 412}, code: {enum: [renewed]}}
    LargeBody:
      description: The request had no effect. The body is larger than the limit of 64 KiB.
      headers: *commonHeaders
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 413}, code: {enum: [body_too_large]}}
    OtherCluster:
      description: The request had no effect. The request names a cluster that this node does not belong to.
      headers: *commonHeaders
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 421}, code: {enum: [other_cluster]}}
    TooMany:
      description: The request had no effect. The server has reached one of its limits. Retry later.
      headers: *commonHeadersAndRetry
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [retry_after_ms, request_id]
            properties: {status: {const: 429}, code: {enum: [too_many_leases, too_many_waiters, quota_exceeded]}}
    QuotaExceeded:
      description: The lease was not renewed, because the longer value would exceed the quota on the size of the state. A renewal without a longer value is never refused for this reason.
      headers: *commonHeadersAndRetry
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [retry_after_ms]
            properties: {status: {const: 429}, code: {enum: [quota_exceeded]}}
    TooManyRegisters:
      description: The request had no effect. Either the server allows no more registers, or the write would exceed the quota on the size of the state.
      headers: *commonHeaders
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 429}, code: {enum: [too_many_registers, quota_exceeded]}}
    Internal:
      description: >-
        The request failed because of a bug or a failing disk. The node's log has the details. For a write, the outcome
        is unknown, as with 504.
      headers: *commonHeaders
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 500}, code: {enum: [internal]}}
    WriteUnavailable:
      description: >-
        The cluster cannot accept the write now. Retry on any node after `retry_after_ms`. The request had no effect,
        except that a waiting acquire may still be in the queue. That acquire keeps its position if it reaches the next
        leader with the same `request_id` within 5 s.
      headers: *commonHeadersAndRetry
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [retry_after_ms]
            properties: {status: {const: 503}, code: {enum: [no_leader, no_quorum, transferring, overloaded]}}
    ReadUnavailable:
      description: >-
        The node cannot serve the read now. Retry on any node after `retry_after_ms`, or use `consistency=stale`.
      headers: *commonHeadersAndRetry
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [retry_after_ms]
            properties: {status: {const: 503}, code: {enum: [no_leader, no_quorum, overloaded]}}
    Overloaded:
      description: The node receives more work than it can do. Retry after `retry_after_ms`.
      headers: *commonHeadersAndRetry
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [retry_after_ms]
            properties: {status: {const: 503}, code: {enum: [overloaded]}}
    NotRunning:
      description: The node has not joined a cluster yet, or is shutting down.
      headers: *commonHeadersAndRetry
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [retry_after_ms]
            properties: {status: {const: 503}, code: {enum: [no_leader]}}
    NotReady:
      description: No leader is known, or this node has not caught up or not completed its move. Send clients to another node.
      headers: *commonHeadersAndRetry
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [retry_after_ms]
            properties: {status: {const: 503}, code: {enum: [not_ready]}}
    Unknown:
      description: >-
        The node proposed the write, but lost its leadership or timed out before it learned whether the entry was
        committed. The request may or may not take effect, now or later. Retry to learn the outcome; an acquire must use
        the same `request_id`. There are three exceptions. A retried register write would write a second time, so read the
        register instead. A retried transfer could move leadership a second time, so check which node is the leader
        instead. A retried removal could remove a new node with the same ID, so check the members first.
      headers: *commonHeaders
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 504}, code: {enum: [outcome_unknown]}}

  schemas:
    # Basic types.
    Name:
      type: string
      description: >-
        The name of a lease or register. It has 1 to 255 bytes from `A-Z a-z 0-9 . _ : @ = + -`, in segments that are
        joined by single slashes. A segment must not be empty, `.` or `..`.
      minLength: 1
      maxLength: 255
      pattern: '^(\.{0,2}[A-Za-z0-9_:@=+-][A-Za-z0-9._:@=+-]*|\.{3}[A-Za-z0-9._:@=+-]*)(/(\.{0,2}[A-Za-z0-9_:@=+-][A-Za-z0-9._:@=+-]*|\.{3}[A-Za-z0-9._:@=+-]*))*$'
    NameOrSlot:
      type: string
      description: The name of a lease, or the name of a slot, which is `NAME~1` to `NAME~1024`.
      minLength: 1
      maxLength: 255
      pattern: '^(\.{0,2}[A-Za-z0-9_:@=+-][A-Za-z0-9._:@=+-]*|\.{3}[A-Za-z0-9._:@=+-]*)(/(\.{0,2}[A-Za-z0-9_:@=+-][A-Za-z0-9._:@=+-]*|\.{3}[A-Za-z0-9._:@=+-]*))*(~([1-9][0-9]{0,2}|10[01][0-9]|102[0-4]))?$'
    Slots: {type: integer, minimum: 1, maximum: 1024}
    Level: {type: integer, minimum: 1, description: 'A number for a set of kinds of log entry. Slots need level 2.'}
    NameOrNone:
      type: string
      oneOf: [{$ref: '#/components/schemas/NameOrSlot'}, {const: ''}]
      description: The name of a lease. Empty if the write named no lease.
    PartOfName:
      type: string
      description: A prefix of a name, which may be empty. It may end inside a segment or with a slash.
      maxLength: 255
      pattern: '^((\.{0,2}[A-Za-z0-9_:@=+-][A-Za-z0-9._:@=+-]*|\.{3}[A-Za-z0-9._:@=+-]*)/)*([A-Za-z0-9._:@=+-]*|(\.{0,2}[A-Za-z0-9_:@=+-]|\.{3})[A-Za-z0-9._:@=+-]*~([1-9][0-9]{0,2}|10[01][0-9]|102[0-4])?)$'
    Holder:
      type: string
      description: The name by which a client identifies itself. It has 1 to 255 bytes of printable UTF-8.
      minLength: 1
      maxLength: 255
      pattern: '^[\p{L}\p{M}\p{N}\p{P}\p{S} ]+$'
    RequestID:
      type: string
      description: >-
        The ID of one acquire, which the client chooses and reuses in retries. It has 1 to 128 printable ASCII
        characters, excluding `/`.
      minLength: 1
      maxLength: 128
      pattern: '^[ -.0-~]+$'
    Value:
      type: string
      description: The value of a lease or register. It has at most 4096 bytes of UTF-8.
      maxLength: 4096
    NodeID:
      type: string
      description: A node ID, which has 1 to 64 characters from `A-Z a-z 0-9 . _ -`.
      minLength: 1
      maxLength: 64
      pattern: '^[A-Za-z0-9._-]+$'
    Reason:
      type: string
      description: Why an operator revoked a grant. It has 1 to 255 bytes of printable UTF-8.
      minLength: 1
      maxLength: 255
      pattern: '^[\p{L}\p{M}\p{N}\p{P}\p{S} ]+$'
    TTL:
      type: integer
      description: >-
        How long a grant lasts without a renewal, in milliseconds. Server flags set the bounds; the defaults are shown
        here.
      minimum: 100
      maximum: 86400000
    Wait:
      type: integer
      description: How long to wait in the queue, in milliseconds. 0 means that the request does not wait.
      minimum: 0
      maximum: 600000
    LockDelay:
      type: integer
      description: >-
        How long nobody may acquire the lease after the grant has expired or has been revoked, in milliseconds. The
        delay protects resources that cannot compare fencing tokens. It does not apply after a release.
      minimum: 0
      maximum: 60000
    Token:
      type: integer
      format: uint64
      description: >-
        A fencing token, which is the log index of the entry that made the grant. Tokens are comparable only if they
        have the same `cluster_id`.
      minimum: 1
      maximum: 18446744073709551615
    Index:
      type: integer
      format: uint64
      description: The index of a log entry, or a term.
      minimum: 0
      maximum: 18446744073709551615
    Count:
      type: integer
      minimum: 0
    Millis:
      type: integer
      description: A duration in milliseconds.
      minimum: 0
    Time:
      type: string
      description: >-
        A wall-clock time in UTC, with milliseconds. It is only for people to read; no decision depends on it. Empty if
        the time is unknown.
      pattern: '^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z)?$'
    How:
      enum: [released, expired, reclaimed, revoked]
      description: >-
        How a grant ended. `released` means that its holder released it, and `expired` that its TTL passed without a
        renewal. `reclaimed` means that its holder replaced it with a new grant, and `revoked` that an operator ended it.
    By:
      type: string
      description: For a revoke, the name of the operator's API key.

    # Requests.
    AcquireRequest:
      type: object
      additionalProperties: false
      required: [name, holder, ttl_ms]
      if: {required: [reclaim], properties: {reclaim: {const: true}}}
      then: {required: [reclaim_token]}
      properties:
        name: {$ref: '#/components/schemas/Name'}
        holder: {$ref: '#/components/schemas/Holder'}
        ttl_ms: {$ref: '#/components/schemas/TTL'}
        wait_ms: {$ref: '#/components/schemas/Wait', default: 0}
        request_id: {$ref: '#/components/schemas/RequestID', description: 'If absent, the server generates an ID and returns it.'}
        value: {$ref: '#/components/schemas/Value', description: 'Data that the holder publishes, such as its address.', default: ''}
        lock_delay_ms: {$ref: '#/components/schemas/LockDelay', default: 0}
        reclaim:
          type: boolean
          default: false
          description: >-
            If the same holder holds the lease with the token in `reclaim_token`, that grant ends and a new grant begins,
            ahead of all waiters. This is meant for a process that has restarted with the same holder name.
        reclaim_token:
          $ref: '#/components/schemas/Token'
          description: >-
            The token of the grant that `reclaim` replaces. It is required if `reclaim` is true, and refused otherwise.
            If that grant is not live, the request is an ordinary acquire. The refusal of an ordinary acquire has the
            token in `lease.token`. The tokens of slots are in the list of leases with the prefix `NAME~`.
        slots:
          $ref: '#/components/schemas/Slots'
          description: >-
            Requests the lowest free one of the slots `NAME~1` to `NAME~slots` instead of the whole lease. A slot is an
            ordinary lease, and later requests must use the `name` of the response. An acquire without `slots` is granted
            only when no slot is held or cooling. All requests wait in one queue, strictly in order. With `slots`, `name`
            has at most 250 bytes.
    RenewRequest:
      type: object
      additionalProperties: false
      required: [name, holder, token]
      properties:
        name: {$ref: '#/components/schemas/NameOrSlot'}
        holder: {$ref: '#/components/schemas/Holder'}
        token: {$ref: '#/components/schemas/Token'}
        ttl_ms: {$ref: '#/components/schemas/TTL', description: 'The new TTL. If absent, the TTL stays the same.'}
        value: {$ref: '#/components/schemas/Value', description: 'The new value. If absent, the value stays the same.'}
    RenewManyRequest:
      type: object
      additionalProperties: false
      required: [holder, renewals]
      properties:
        holder: {$ref: '#/components/schemas/Holder'}
        renewals: {type: array, minItems: 1, maxItems: 512, items: {$ref: '#/components/schemas/Renewal'}, description: 'The grants to renew. Each lease may appear only once. If the names are longer than about 90 bytes, fewer than 512 renewals fit into the body.'}
    Renewal:
      type: object
      additionalProperties: false
      required: [name, token]
      properties:
        name: {$ref: '#/components/schemas/NameOrSlot'}
        token: {$ref: '#/components/schemas/Token'}
    ReleaseRequest:
      type: object
      additionalProperties: false
      required: [name, holder, token]
      properties:
        name: {$ref: '#/components/schemas/NameOrSlot'}
        holder: {$ref: '#/components/schemas/Holder'}
        token: {$ref: '#/components/schemas/Token'}
    BatchRequest:
      type: object
      additionalProperties: false
      required: [calls]
      properties:
        calls: {type: array, minItems: 1, maxItems: 256, items: {$ref: '#/components/schemas/BatchCall'}}
    BatchCall:
      type: object
      description: >-
        One call in a batch. An invalid call gets a problem as its result, and the other calls are still executed.
        However, if a call is not a JSON object, the whole request gets 400.
      additionalProperties: false
      minProperties: 1
      maxProperties: 1
      properties:
        acquire: {$ref: '#/components/schemas/AcquireRequest', properties: {wait_ms: {const: 0}}}
        renew: {$ref: '#/components/schemas/RenewRequest'}
        release: {$ref: '#/components/schemas/ReleaseRequest'}
    RevokeRequest:
      type: object
      additionalProperties: false
      required: [name, token, reason]
      properties:
        name: {$ref: '#/components/schemas/NameOrSlot'}
        token: {$ref: '#/components/schemas/Token'}
        reason: {$ref: '#/components/schemas/Reason'}
    RemoveNodeRequest:
      type: object
      additionalProperties: false
      required: [id]
      properties:
        id: {$ref: '#/components/schemas/NodeID'}
    TransferRequest:
      type: object
      additionalProperties: false
      properties:
        to: {$ref: '#/components/schemas/NodeID', description: 'The node that should become the leader. By default, it is the first voter that acknowledges the latest log entries.'}
    WriteRequest:
      type: object
      additionalProperties: false
      required: [value]
      properties:
        value: {$ref: '#/components/schemas/Value'}
        token: {$ref: '#/components/schemas/Token'}
        lease: {$ref: '#/components/schemas/NameOrSlot', description: The lease whose live grant must have this token. Requires `token`.}
        unfenced:
          type: boolean
          default: false
          description: >-
            True if the write has no token on purpose. The register then accepts the write without a check, and keeps
            its highest token. A write with `token` or `lease` must not set this field to true.
      dependentRequired: {lease: [token]}
      dependentSchemas: {token: {properties: {unfenced: {const: false}}}}

    # Responses.
    Grant:
      type: object
      required: [name, holder, token, ttl_ms, remaining_ms, value, request_id, replayed, cluster_id, term, index, generation]
      properties:
        name: {$ref: '#/components/schemas/NameOrSlot'}
        holder: {$ref: '#/components/schemas/Holder'}
        token: {$ref: '#/components/schemas/Token'}
        ttl_ms: {$ref: '#/components/schemas/TTL'}
        remaining_ms: {$ref: '#/components/schemas/Millis', description: How much of the TTL was left when the response was created.}
        value: {$ref: '#/components/schemas/Value'}
        request_id: {$ref: '#/components/schemas/RequestID'}
        replayed: {type: boolean, description: True if an earlier attempt of this request made the grant. A retry does not restart the TTL.}
        cluster_id: {$ref: '#/components/schemas/ClusterID'}
        term: {$ref: '#/components/schemas/Index', description: The term of the log entry that produced this response.}
        index: {$ref: '#/components/schemas/Index', description: The index of the log entry that produced this response.}
        slot: {$ref: '#/components/schemas/Slots', description: The number of the slot. Absent for an exclusive grant.}
        generation:
          $ref: '#/components/schemas/Token'
          description: >-
            The token of the latest grant that was made while no slot was held. All simultaneous holders of slots have the
            same generation, so a resource that readers and writers have in common checks it in place of the token. For an
            exclusive grant, it equals the token.
    RenewMany:
      type: object
      required: [results, term, index]
      properties:
        results: {type: array, items: {$ref: '#/components/schemas/RenewResult'}, description: 'One result for each renewal, in the order of the request.'}
        term: {$ref: '#/components/schemas/Index', description: The term of the log entry that produced this response.}
        index: {$ref: '#/components/schemas/Index', description: The index of the log entry that produced this response.}
    Batch:
      type: object
      required: [results]
      properties:
        results: {type: array, items: {$ref: '#/components/schemas/BatchResult'}, description: 'One result for each call, in the order of the request.'}
    BatchResult:
      type: object
      description: The response that the call would have received as a separate request.
      properties:
        acquire: {$ref: '#/components/schemas/Grant'}
        renew: {$ref: '#/components/schemas/Grant'}
        release: {$ref: '#/components/schemas/Release'}
        problem: {$ref: '#/components/schemas/Problem', description: 'Present if the call failed. Its `status` is the status of the call. After 307, 503 or 504, retry the call.'}
    RenewResult:
      type: object
      description: >-
        The result of one renewal. A refused renewal has the same details as the problem that `/v1/renew` would return.
      required: [name, token, renewed]
      properties:
        name: {$ref: '#/components/schemas/NameOrSlot'}
        token: {$ref: '#/components/schemas/Token'}
        renewed: {type: boolean, description: 'True if the grant was renewed. If it is false, stop the work that the lease protects.'}
        ttl_ms: {$ref: '#/components/schemas/TTL'}
        remaining_ms: {$ref: '#/components/schemas/Millis', description: How much of the TTL was left when the response was created. Absent if no time was left.}
        code: {enum: [not_holder, lease_lost], description: 'The error code, if the renewal was refused.'}
        detail: {type: string, description: 'A message for people, if the renewal was refused.'}
        how: {$ref: '#/components/schemas/How', description: How the grant ended.}
        by: {$ref: '#/components/schemas/By'}
        index: {$ref: '#/components/schemas/Index', description: The index of the entry that ended the grant.}
    ClusterID:
      type: string
      description: >-
        The ID of the cluster that issues these tokens. A recreated cluster has another ID, and its tokens start from
        the beginning.
    Release:
      type: object
      required: [name, token, index, already]
      properties:
        name: {$ref: '#/components/schemas/NameOrSlot'}
        token: {$ref: '#/components/schemas/Token'}
        index: {$ref: '#/components/schemas/Index', description: The index of the entry that ended the grant.}
        already: {type: boolean, description: True if the grant had already been released.}
    Revoke:
      type: object
      required: [name, token, index, already]
      properties:
        name: {$ref: '#/components/schemas/NameOrSlot'}
        token: {$ref: '#/components/schemas/Token'}
        index: {$ref: '#/components/schemas/Index', description: The index of the entry that ended the grant.}
        already: {type: boolean, description: True if the grant had already been revoked.}
    RemoveNode:
      type: object
      required: [id, index]
      properties:
        id: {$ref: '#/components/schemas/NodeID'}
        index: {$ref: '#/components/schemas/Index', description: The index of the configuration entry that removed the node.}
    Transfer:
      type: object
      required: [leader]
      properties:
        leader: {$ref: '#/components/schemas/Node'}
    Lease:
      type: object
      required: [name, state, renewals, waiters]
      properties:
        name: {$ref: '#/components/schemas/NameOrSlot'}
        state:
          enum: [free, held, cooling, shared]
          description: >-
            A lease is cooling during its lock delay, when nobody holds it and nobody can acquire it. It is shared while any
            of its slots is held or cooling; the prefix `NAME~` lists those slots.
        generation: {$ref: '#/components/schemas/Token', description: 'The generation of a held slot, or of the held slots of a shared lease.'}
        slots_held: {$ref: '#/components/schemas/Slots', description: The number of held slots of a shared lease. Absent if none is held.}
        holder: {$ref: '#/components/schemas/Holder'}
        token: {$ref: '#/components/schemas/Token'}
        ttl_ms: {$ref: '#/components/schemas/TTL'}
        lock_delay_ms: {$ref: '#/components/schemas/LockDelay', description: 'The lock delay of the grant or, while the lease is cooling, the lock delay in progress.'}
        cooling_since: {$ref: '#/components/schemas/Index', description: The index of the entry that began the lock delay.}
        remaining_ms: {$ref: '#/components/schemas/Millis', description: 'The time left of the TTL or, while the lease is cooling, of the lock delay. Only the leader reports it.'}
        value: {$ref: '#/components/schemas/Value'}
        request_id: {$ref: '#/components/schemas/RequestID'}
        granted_at: {$ref: '#/components/schemas/Time'}
        renewed_at: {$ref: '#/components/schemas/Time', description: 'Equals `granted_at` until the first renewal. A change of leader restarts the TTL, but does not change this time.'}
        renewals: {$ref: '#/components/schemas/Count', description: The number of renewals of this grant.}
        waiters: {$ref: '#/components/schemas/Count', description: The number of requests in the queue. The read of a slot that is held or cooling shows the queue of its lease.}
        queue:
          type: array
          items: {$ref: '#/components/schemas/Waiter'}
          minItems: 1
          maxItems: 20
          description: The first 20 waiters, in order. Present only in the read of one lease, and only if there are waiters.
        last: {$ref: '#/components/schemas/Last'}
        cluster_id: {$ref: '#/components/schemas/ClusterID'}
        term: {$ref: '#/components/schemas/Index', description: The term of the state that was read.}
        index: {$ref: '#/components/schemas/Index', description: The log index of the state that was read.}
        stale: {$ref: '#/components/schemas/StaleRead/properties/stale'}
        applied_index: {$ref: '#/components/schemas/StaleRead/properties/applied_index'}
        leader: {$ref: '#/components/schemas/StaleRead/properties/leader'}
        last_contact_ms: {$ref: '#/components/schemas/StaleRead/properties/last_contact_ms'}
      dependentRequired: &staleTogether {stale: [applied_index, leader, last_contact_ms], applied_index: [stale]}
    Waiter:
      type: object
      description: A request in the queue of a lease.
      required: [holder, index]
      properties:
        holder: {$ref: '#/components/schemas/Holder'}
        index: {$ref: '#/components/schemas/Index', description: The index of the entry that queued the request.}
        slots: {$ref: '#/components/schemas/Slots'}
    Last:
      type: object
      description: How the previous grant ended, if that is known.
      required: [token, holder, how, index, why]
      properties:
        token: {$ref: '#/components/schemas/Token'}
        holder: {type: string, description: The previous holder. Empty if it is no longer known.}
        how: {enum: [released, expired, reclaimed, revoked, ''], description: How the grant ended. Empty if that is no longer known.}
        reason: {$ref: '#/components/schemas/Reason', description: "For a revoke, the operator's reason."}
        by: {$ref: '#/components/schemas/By'}
        index: {$ref: '#/components/schemas/Index', description: The index of the entry that ended the grant.}
        at: {$ref: '#/components/schemas/Time'}
        why: {type: string, description: A one-sentence explanation for people.}
    StaleRead:
      type: object
      description: The fields that mark a response as possibly out of date.
      required: [stale, applied_index, leader, last_contact_ms]
      properties:
        stale: {type: boolean, const: true}
        applied_index: {$ref: '#/components/schemas/Index', description: The index up to which this node has applied the log.}
        leader: {oneOf: [{$ref: '#/components/schemas/Node'}, {type: 'null'}], description: The leader as this node knows it. Null if no leader is known.}
        last_contact_ms: {type: [integer, 'null'], minimum: 0, description: How long ago this node last heard from the leader. 0 on the leader. Null if it never has.}
    Node:
      type: object
      required: [id, address]
      properties:
        id: {type: string}
        address: {type: string, description: HOST:PORT. Clients and other nodes use the same address.}
    Leases:
      type: object
      required: [leases, next, index]
      properties:
        leases: {type: array, items: {$ref: '#/components/schemas/Lease'}, description: 'The leases, without their fields `queue`, `cluster_id`, `term` and `index`.'}
        next: {type: string, description: The `after` parameter for the next page. Empty on the last page.}
        index: {$ref: '#/components/schemas/Index', description: 'The log index of the state that was read. To follow later changes, pass it to `/v1/events` as `since`.'}
        stale: {$ref: '#/components/schemas/StaleRead/properties/stale'}
        applied_index: {$ref: '#/components/schemas/StaleRead/properties/applied_index'}
        leader: {$ref: '#/components/schemas/StaleRead/properties/leader'}
        last_contact_ms: {$ref: '#/components/schemas/StaleRead/properties/last_contact_ms'}
      dependentRequired: *staleTogether
    Request:
      type: object
      required: [name, holder, state, token, index]
      properties:
        name: {$ref: '#/components/schemas/NameOrSlot'}
        holder: {$ref: '#/components/schemas/Holder'}
        state: {enum: [granted, queued, ended], description: '`granted` means that the grant is still live.'}
        token: {$ref: '#/components/schemas/Index', description: The token of the request's grant. 0 while the request is queued.}
        how: {$ref: '#/components/schemas/How'}
        reason: {$ref: '#/components/schemas/Reason', description: "For a revoke, the operator's reason."}
        by: {$ref: '#/components/schemas/By'}
        index: {$ref: '#/components/schemas/Index', description: 'The index of the entry that granted, queued or ended the request.'}
    Write:
      type: object
      required: [name, value, index, token, lease, fenced, verdict, highest_token, accepted, refused, cluster_id, term]
      properties:
        name: {$ref: '#/components/schemas/Name'}
        value: {$ref: '#/components/schemas/Value'}
        index: {$ref: '#/components/schemas/Index', description: The index of the write's log entry.}
        token: {$ref: '#/components/schemas/Index', description: The token of the write. 0 if it had no token.}
        lease: {$ref: '#/components/schemas/NameOrNone'}
        fenced: {type: boolean, description: True if the write had a token.}
        verdict: {enum: [accepted]}
        highest_token: {$ref: '#/components/schemas/Register/properties/highest_token'}
        accepted: {$ref: '#/components/schemas/Count', description: 'The number of accepted writes, including this write.'}
        refused: {$ref: '#/components/schemas/Count'}
        cluster_id: {$ref: '#/components/schemas/ClusterID'}
        term: {$ref: '#/components/schemas/Index'}
    Register:
      type: object
      required: [name, value, highest_token, accepted, refused, writes]
      properties:
        name: {$ref: '#/components/schemas/Name'}
        value: {$ref: '#/components/schemas/Value'}
        highest_token: {$ref: '#/components/schemas/Index', description: The highest token of an accepted write. 0 if no accepted write had a token.}
        accepted: {$ref: '#/components/schemas/Count', description: The number of accepted writes.}
        refused: {$ref: '#/components/schemas/Count', description: The number of refused writes.}
        writes: {type: array, maxItems: 16, items: {$ref: '#/components/schemas/RegisterWrite'}, description: 'The most recent writes, oldest first.'}
        cluster_id: {$ref: '#/components/schemas/ClusterID'}
        term: {$ref: '#/components/schemas/Index', description: The term of the state that was read.}
        index: {$ref: '#/components/schemas/Index', description: The log index of the state that was read.}
        stale: {$ref: '#/components/schemas/StaleRead/properties/stale'}
        applied_index: {$ref: '#/components/schemas/StaleRead/properties/applied_index'}
        leader: {$ref: '#/components/schemas/StaleRead/properties/leader'}
        last_contact_ms: {$ref: '#/components/schemas/StaleRead/properties/last_contact_ms'}
      dependentRequired: *staleTogether
    RegisterWrite:
      type: object
      required: [index, token, lease, verdict, at]
      properties:
        index: {$ref: '#/components/schemas/Index', description: The index of the write's log entry.}
        token: {$ref: '#/components/schemas/Index', description: The token of the write. 0 if it had no token.}
        lease: {$ref: '#/components/schemas/NameOrNone'}
        verdict: {enum: [accepted, stale_token, not_live]}
        at: {$ref: '#/components/schemas/Time'}
    Event:
      type: object
      description: One effect of a log entry. Which fields are present depends on `kind`.
      required: [index, term, at, kind, why]
      properties:
        index: {$ref: '#/components/schemas/Index', description: 'The index of the log entry, which is also the `id` of the server-sent event.'}
        term: {$ref: '#/components/schemas/Index'}
        at: {$ref: '#/components/schemas/Time'}
        kind:
          enum: [leader, granted, renewed, released, expired, reclaimed, revoked, queued, abandoned, cooling, reopened, written, refused]
          description: >-
            The kind of event, which is also the `event` field of the server-sent event. `abandoned` means that a waiter
            left the queue. `cooling` and `reopened` mark the start and the end of a lock delay.
        name: {$ref: '#/components/schemas/NameOrSlot', description: The name of the lease.}
        register: {$ref: '#/components/schemas/Name', description: The name of the register.}
        node: {type: string, description: The ID of the new leader.}
        holder: {$ref: '#/components/schemas/Holder'}
        request_id: {$ref: '#/components/schemas/RequestID'}
        token: {$ref: '#/components/schemas/Token'}
        place: {$ref: '#/components/schemas/Index', description: The index of the entry that queued the waiter. It determines the waiter's position in the queue.}
        reason: {type: string, description: 'Why a grant was revoked, or why a waiter left the queue.'}
        by: {$ref: '#/components/schemas/By'}
        lock_delay_ms: {$ref: '#/components/schemas/LockDelay', description: The lock delay that begins with this event.}
        cause:
          enum: [held, cooling, not_holder, lease_lost, request_ended, stale_token, invalid_argument, renewed, old_term, not_cooling, not_queued, no_free_slot]
          description: >-
            For a refusal, the error code that the client received. The causes `renewed`, `old_term`, `not_cooling`,
            `not_queued` and `no_free_slot` do not concern a client. They mean that the leader proposed a command on its own, such as an
            expiry, and that the command was out of date when it was applied.
        why: {type: string, description: A one-sentence explanation for people.}
        more:
          type: boolean
          description: >-
            True if the same entry has further events, which have the same index. A client that is disconnected after
            such an event must resume with `since` set to `index` minus 1, so that it receives the whole entry again.
    Heartbeat:
      type: object
      required: [index, since, term, leader, node]
      properties:
        index: {$ref: '#/components/schemas/Index', description: The index of the last entry that the node has applied.}
        since: {$ref: '#/components/schemas/Index', description: The index to resume from after this heartbeat. It is less than `index` while the client catches up.}
        term: {$ref: '#/components/schemas/Index'}
        leader: {oneOf: [{$ref: '#/components/schemas/Node'}, {type: 'null'}], description: Null while no leader is known.}
        node: {type: string, description: The ID of the node that sends the heartbeat.}
        cluster_id: {type: string, description: Changes when the cluster is recreated; the client must then read all state again. Absent until the node has a cluster.}
    LogLevelRequest:
      type: object
      additionalProperties: false
      required: [level, for_ms]
      properties:
        level: {enum: [trace, debug, info, warn, error]}
        for_ms: {type: integer, minimum: 1000, maximum: 86400000, description: How long the level applies before the normal level returns.}
    LogLevel:
      type: object
      required: [node, level, for_ms, then]
      properties:
        node: {type: string, description: The ID of the node.}
        level: {$ref: '#/components/schemas/LogLevelRequest/properties/level'}
        for_ms: {$ref: '#/components/schemas/LogLevelRequest/properties/for_ms'}
        then: {$ref: '#/components/schemas/LogLevelRequest/properties/level', description: 'The normal level, which returns afterwards.'}
    ControlRequest:
      type: object
      additionalProperties: false
      required: [node, action]
      properties:
        node: {type: string, description: The ID of a member.}
        action:
          enum: [kill, pause, resume, start, status, manual, automatic]
          description: >-
            `kill` sends SIGKILL. `pause` sends SIGSTOP, and ends after ten minutes at the latest. `status` changes nothing.
            `start` returns when the new process responds, and does not wait for a leader.
            `manual` and `automatic` restart all nodes in that mode, unless the cluster is already in it. The receiving node
            then responds with the state `stopped` as soon as it begins to shut down. Each node keeps its data and its
            flags, dead and paused nodes run again, and all faults end.
    Control:
      type: object
      required: [node, action, state, output]
      properties:
        node: {$ref: '#/components/schemas/ControlRequest/properties/node'}
        action: {$ref: '#/components/schemas/ControlRequest/properties/action'}
        state:
          enum: [running, paused, dead, stopped]
          description: The state of the process after the action. A stopped process was shut down by the script, and a dead process has ended in any other way.
        output: {type: string, description: 'The last 4 KiB of what the script printed, for people to read.'}
    Timeout:
      type: object
      required: [node, term]
      properties:
        node: {type: string}
        term: {$ref: '#/components/schemas/Index', description: The term of the election.}
    Compaction:
      type: object
      required: [node, snapshot_index]
      properties:
        node: {type: string}
        snapshot_index: {$ref: '#/components/schemas/Index', description: The last entry that the snapshot covers.}
    FaultRequest:
      type: object
      additionalProperties: false
      description: Which other fields a fault has depends on its kind.
      required: [fault, duration_ms]
      properties:
        fault:
          enum: [cut, jam, delay, loss, entry_limit, drop_reply, slow_fsync, disk_full, clock_rate, clock_stall, wall_shift, late_expiry, late_proposal]
          description: The kind of fault. `docs/use/faults.md` describes each kind.
        duration_ms: {type: integer, minimum: 1, maximum: 86400000, description: How long the fault lasts before it ends automatically.}
        peers:
          type: array
          items: {type: string, pattern: '^[A-Za-z0-9._-]+$', minLength: 1, maxLength: 64}
          minItems: 1
          maxItems: 16
          uniqueItems: true
          description: >-
            For a network fault, the IDs of the nodes at the other end of the link, or `clients` for all HTTP clients.
            The default is all other nodes.
        direction: {enum: [out, in, both], description: 'For a network fault, whether it affects what this node sends, what it receives, or both. The default is both.'}
        delay_ms: {type: integer, minimum: 1, maximum: 60000, description: The delay that the fault adds.}
        jitter_ms: {type: integer, minimum: 1, maximum: 60000, description: The maximum random delay that is added to `delay_ms`.}
        percent: {type: integer, minimum: 1, maximum: 200, description: 'For `loss`, the percentage of lost packets, from 1 to 100. For `clock_rate`, the speed of the clock as a percentage of real time, from 50 to 200.'}
        count: {type: integer, minimum: 1, maximum: 1000, description: The number of responses to drop.}
        path: {type: string, minLength: 1, maxLength: 255, pattern: '^/[!-~]*$', description: 'The path of the requests whose responses are dropped. By default, the fault applies to all writes.'}
        shift_ms: {type: integer, minimum: -86400000, maximum: 86400000, not: {const: 0}, description: How far the wall clock is ahead. A negative value sets the clock back.}
        index: {type: integer, minimum: 1, maximum: 9007199254740991, description: 'For `entry_limit`, the last log entry that the node may send.'}
      oneOf:
        - {properties: {fault: {const: cut}, delay_ms: false, jitter_ms: false, percent: false, count: false, path: false, shift_ms: false, index: false}}
        - {properties: {fault: {const: jam}, delay_ms: false, jitter_ms: false, percent: false, count: false, path: false, shift_ms: false, index: false}}
        - {required: [delay_ms], properties: {fault: {const: delay}, percent: false, count: false, path: false, shift_ms: false, index: false}}
        - {required: [percent], properties: {fault: {const: loss}, percent: {maximum: 100}, delay_ms: false, jitter_ms: false, count: false, path: false, shift_ms: false, index: false}}
        - {required: [index], properties: {fault: {const: entry_limit}, peers: {items: {not: {const: clients}}}, direction: false, delay_ms: false, jitter_ms: false, percent: false, count: false, path: false, shift_ms: false}}
        - {required: [count], properties: {fault: {const: drop_reply}, peers: false, direction: false, delay_ms: false, jitter_ms: false, percent: false, shift_ms: false, index: false}}
        - {required: [delay_ms], properties: {fault: {const: slow_fsync}, peers: false, direction: false, jitter_ms: false, percent: false, count: false, path: false, shift_ms: false, index: false}}
        - {properties: {fault: {const: disk_full}, peers: false, direction: false, delay_ms: false, jitter_ms: false, percent: false, count: false, path: false, shift_ms: false, index: false}}
        - {required: [percent], properties: {fault: {const: clock_rate}, percent: {minimum: 50}, peers: false, direction: false, delay_ms: false, jitter_ms: false, count: false, path: false, shift_ms: false, index: false}}
        - {properties: {fault: {const: clock_stall}, peers: false, direction: false, delay_ms: false, jitter_ms: false, percent: false, count: false, path: false, shift_ms: false, index: false}}
        - {required: [shift_ms], properties: {fault: {const: wall_shift}, peers: false, direction: false, delay_ms: false, jitter_ms: false, percent: false, count: false, path: false, index: false}}
        - {required: [delay_ms], properties: {fault: {const: late_proposal}, peers: false, direction: false, jitter_ms: false, percent: false, count: false, path: false, shift_ms: false, index: false}}
        - {properties: {fault: {const: late_expiry}, peers: false, direction: false, delay_ms: false, jitter_ms: false, percent: false, count: false, path: false, shift_ms: false, index: false}}
    Fault:
      type: object
      required: [id, remaining_ms, fault, duration_ms]
      properties:
        id: {type: string}
        remaining_ms: {$ref: '#/components/schemas/Millis', description: The time until the fault ends automatically.}
        fault: {$ref: '#/components/schemas/FaultRequest/properties/fault'}
        duration_ms: {$ref: '#/components/schemas/FaultRequest/properties/duration_ms'}
        peers: {$ref: '#/components/schemas/FaultRequest/properties/peers'}
        direction: {$ref: '#/components/schemas/FaultRequest/properties/direction'}
        delay_ms: {$ref: '#/components/schemas/FaultRequest/properties/delay_ms'}
        jitter_ms: {$ref: '#/components/schemas/FaultRequest/properties/jitter_ms'}
        percent: {$ref: '#/components/schemas/FaultRequest/properties/percent'}
        count: {$ref: '#/components/schemas/FaultRequest/properties/count'}
        path: {$ref: '#/components/schemas/FaultRequest/properties/path'}
        shift_ms: {$ref: '#/components/schemas/FaultRequest/properties/shift_ms'}
        index: {$ref: '#/components/schemas/FaultRequest/properties/index'}
    Faults:
      type: object
      required: [node, faults]
      properties:
        node: {type: string, description: The ID of the node that has the faults.}
        faults: {type: array, items: {$ref: '#/components/schemas/Fault'}}
        held_back: {type: integer, minimum: 1, description: 'The number of messages, of both nodes and clients, that network faults have held back since the node started. Absent if it is 0.'}
    Status:
      type: object
      required:
        - id
        - address
        - role
        - term
        - leader
        - cluster_id
        - last_index
        - commit_index
        - applied_index
        - snapshot_index
        - state_hash
        - last_contact_ms
        - peers
        - leases
        - waiters
        - registers
        - version
        - uptime_ms
        - heartbeat_timeout_ms
        - lab
        - control
      properties:
        id: {type: string}
        address: {type: string}
        role: {enum: [starting, follower, candidate, leader, stopped], description: The role is `starting` until the node has formed or joined a cluster.}
        term: {$ref: '#/components/schemas/Index'}
        leader: {oneOf: [{$ref: '#/components/schemas/Node'}, {type: 'null'}], description: Null while no leader is known.}
        cluster_id: {$ref: '#/components/schemas/ClusterID'}
        life_id: {type: string, description: Identifies the history of the cluster since it was formed or last restored. It is the same on all nodes. A restore keeps `cluster_id` and changes `life_id`. Absent until the node has a cluster.}
        last_index: {$ref: '#/components/schemas/Index', description: The index of the last entry that the node has stored in its log.}
        commit_index: {$ref: '#/components/schemas/Index', description: The highest index that the node knows to be committed.}
        applied_index: {$ref: '#/components/schemas/Index', description: The index up to which the node has applied the log.}
        snapshot_index: {$ref: '#/components/schemas/Index', description: The index of the node's latest snapshot. 0 if it has no snapshot.}
        state_hash: {type: string, pattern: '^[0-9a-f]{16}$', description: A hash of the state at `applied_index`. Nodes with the same `applied_index` have the same hash.}
        last_contact_ms: {$ref: '#/components/schemas/StaleRead/properties/last_contact_ms'}
        peers: {type: array, items: {$ref: '#/components/schemas/PeerStatus'}}
        leases: {$ref: '#/components/schemas/Count', description: The number of leases that are not free.}
        waiters: {$ref: '#/components/schemas/Count', description: The number of waiters in all queues.}
        registers: {$ref: '#/components/schemas/Count'}
        version: {type: string}
        uptime_ms: {$ref: '#/components/schemas/Millis'}
        heartbeat_timeout_ms: {$ref: '#/components/schemas/Millis', description: How long a follower waits for its leader before it may start an election.}
        level: {$ref: '#/components/schemas/Level', description: The highest level that this node supports.}
        state_level: {$ref: '#/components/schemas/Level', description: The highest level that the cluster has used. A node with a lower level cannot read the data.}
        lab: {type: boolean, description: 'True if the node was started with `--lab`, which enables fault injection.'}
        control: {type: boolean, description: 'True if the node was started with `--lab-control`, which enables `POST /v1/control`.'}
        manual: {type: boolean, description: 'True if the node was started with `--lab-manual`, and absent otherwise.'}
        cluster_command: {type: string, description: 'What the user types to control the local cluster of this node, such as `scripts/cluster.sh` or `LEASEHOLD_CLUSTER_DIR=/tmp/lab leasehold cluster`. Absent if that command did not start the node.'}
        faults: {type: array, items: {$ref: '#/components/schemas/Fault'}, description: 'The active faults, in lab mode.'}
        waiting: {type: string, description: One sentence that says what a starting node is waiting for.}
        keys: {type: string, description: "The first 8 hexadecimal digits of the SHA-256 hash of the node's key file, which should be the same on every node."}
    PeerStatus:
      type: object
      required: [id, address, reachable, last_heard_ms]
      properties:
        id: {$ref: '#/components/schemas/Node/properties/id'}
        address: {$ref: '#/components/schemas/Node/properties/address'}
        reachable: {type: boolean}
        last_heard_ms: {type: [integer, 'null'], minimum: 0, description: How long ago the peer last responded. Null if it never has.}
    Cluster:
      type: object
      required: [cluster_id, leader, voters, majority, members]
      properties:
        cluster_id: {$ref: '#/components/schemas/ClusterID'}
        leader: {oneOf: [{$ref: '#/components/schemas/Node'}, {type: 'null'}], description: Null while no leader is known.}
        voters: {$ref: '#/components/schemas/Count'}
        majority: {$ref: '#/components/schemas/Count', description: 'The number of voters that form a quorum. A node that reaches fewer voters cannot lead, but a quorum may exist without it.'}
        members: {type: array, items: {$ref: '#/components/schemas/Member'}}
    Member:
      type: object
      description: 'A member of the cluster. In a log entry, only `id`, `address` and `suffrage` are present.'
      required: [id, address, suffrage]
      properties:
        id: {$ref: '#/components/schemas/Node/properties/id'}
        address: {$ref: '#/components/schemas/Node/properties/address'}
        suffrage: {enum: [voter, nonvoter], description: Whether the member is a voter. Only voters count toward a quorum.}
        reachable: {type: boolean, description: True if the member has recently responded to this node.}
        last_heard_ms: {$ref: '#/components/schemas/Millis', description: How long ago the member last responded. Absent if it never has.}
        behind: {$ref: '#/components/schemas/Index', description: 'The number of committed entries that the member lacks. Only the leader reports it, and only for members that respond.'}
        waiting: {type: string, description: 'Why the member does not help to commit entries, although it may respond. A nonvoter always has this field. A voter has it only while it is stuck: it responds and lacks entries, but has made no progress for 10 seconds. Only the leader reports it.'}
        level: {$ref: '#/components/schemas/Level', description: The highest level that the member supports. Absent if it has never responded.}
    Log:
      type: object
      required: [first, last, entries]
      properties:
        first: {$ref: '#/components/schemas/Index', description: The index of the node's first entry. 0 if the log is empty.}
        last: {$ref: '#/components/schemas/Index', description: The index of the node's last entry. 0 if the log is empty.}
        entries: {type: array, items: {$ref: '#/components/schemas/LogEntry'}}
    Trace:
      type: object
      required: [node, boot_id, now_us, dropped, more, records]
      properties:
        node: {type: string}
        boot_id: {type: string, pattern: '^[0-9a-f]{16}$', description: 'Changes when the node restarts, and `seq` then starts at 1 again.'}
        now_us: {type: integer, minimum: 0, description: 'The time of this read, on the clock of `t_us`.'}
        dropped: {$ref: '#/components/schemas/Index', description: 'The number of records between `after` and the last returned record that were overwritten.'}
        more: {type: boolean, description: True if `limit` has cut the page short.}
        records: {type: array, items: {$ref: '#/components/schemas/TraceRecord'}, description: The records in the order of `seq`.}
    TraceRecord:
      type: object
      description: |
        A Raft message, a role change, a disk write or a control action, with the state that the node had in memory at
        that moment. The optional fields depend on `type`, and are omitted if they are zero, false or empty.

        | `type` | recorded when | other fields |
        |---|---|---|
        | `sent` | The node passes a request to the network, which may have to connect first. | `peer`, `rpc`, `request_term`, `log_index`, `log_term`, `entries` (a count), `leader_commit`, `transfer` |
        | `response` | That request gets a response or fails. | The fields of the `sent` record, `request` (the `seq` of that record), and either `response_term` and `success`, or `error` |
        | `received` | A request arrives. | The fields of the sender's `sent` record, `leader` (the leader that this node knows), `last_term` (the term of this node's last entry), `compared_term` (for `append_entries`, the term of this node's entry at `log_index`) |
        | `role` | The node starts, or its role or its known leader changes. | `leader` |
        | `stored` | A new term is on disk (`"stored":"term"`). | `stored_term` |
        | `stored` | A vote is on disk (`"stored":"vote"`). | `stored_term`, `peer` (the candidate) |
        | `stored` | Entries with the same term and kind are on disk (`"stored":"append"`). | `log_index` (the first entry), `entries`, `log_term`, `kind` |
        | `stored` | Conflicting entries are deleted (`"stored":"delete"`). Log compaction is not recorded. | `log_index` (the first entry), `entries` |
        | `stored` | A snapshot is on disk (`"stored":"snapshot"`). | `log_index` and `log_term` (its last entry), `peer` (the leader that sent it, unless the node took it itself) |
        | `control` | This node has killed, paused, resumed or started a node. | `action`, `peer`, `began_us`, `success` |

        * In `append_entries`, `log_index` and `log_term` identify the entry that precedes the new entries. In a vote request they identify the candidate's last entry, and in `install_snapshot` the snapshot's last entry.
        * Raft writes to the disk before it updates its memory, so a `stored` record still has the `term` and `last_index` from before the write.
      required: [seq, t_us, type, term, role, commit_index, last_index]
      properties:
        seq: {$ref: '#/components/schemas/Index', description: 'The position of the record, starting at 1.'}
        t_us: {type: integer, minimum: 0, description: The monotonic time since the node started in microseconds. A later record never has a lower value.}
        type: {enum: [sent, response, received, role, stored, control]}
        term: {$ref: '#/components/schemas/Index'}
        role: {enum: [follower, candidate, leader, shutdown]}
        commit_index: {$ref: '#/components/schemas/Index'}
        last_index: {$ref: '#/components/schemas/Index'}
        peer: {type: string, description: 'The ID of the other node of a request, the candidate of a vote, the sender of an installed snapshot, or the target of an action.'}
        rpc: {enum: [heartbeat, append_entries, pre_vote, request_vote, install_snapshot, timeout_now]}
        request_term: {$ref: '#/components/schemas/Index'}
        log_index: {$ref: '#/components/schemas/Index', description: 'The entry that a request refers to, the first entry of a write, or the last entry of a snapshot.'}
        log_term: {$ref: '#/components/schemas/Index', description: 'The term of the entry at `log_index`.'}
        entries: {$ref: '#/components/schemas/Count', description: The number of entries in a request or a write.}
        transfer: {type: boolean, description: True if a vote request is part of a leadership transfer or a fast failover. In manual mode it is always true.}
        request: {$ref: '#/components/schemas/Index', description: 'The `seq` of the `sent` record that a response belongs to.'}
        response_term: {$ref: '#/components/schemas/Index'}
        success: {type: boolean, description: 'True if the request was accepted, the vote was granted, or the action succeeded.'}
        error: {type: boolean, description: True if the call failed without a response.}
        leader: {type: string, description: The ID of the leader that this node knows.}
        last_term: {$ref: '#/components/schemas/Index', description: 'The term of the entry at `last_index`.'}
        leader_commit: {$ref: '#/components/schemas/Index', description: 'The commit index in an `append_entries` request. It never exceeds the last entry of the request.'}
        compared_term: {$ref: '#/components/schemas/Index', description: "The term of the receiver's entry at `log_index` when an `append_entries` request arrived. Absent if its log has no such entry."}
        stored: {enum: [term, vote, append, delete, snapshot]}
        stored_term: {$ref: '#/components/schemas/Index', description: 'The new term, or the term of the vote.'}
        kind: {type: string, description: 'The kind of the appended entries, as in `LogEntry`.'}
        action: {enum: [kill, pause, resume, start]}
        began_us: {type: integer, minimum: 0, description: 'When the action began, on the clock of `t_us`.'}
    LogEntry:
      type: object
      description: A decoded log entry. Which fields are present depends on `kind`.
      required: [index, term, at, kind]
      properties:
        index: {$ref: '#/components/schemas/Index'}
        term: {$ref: '#/components/schemas/Index'}
        at: {$ref: '#/components/schemas/Time', description: When the leader appended the entry. Empty for the first configuration.}
        kind:
          enum: [lead, acquire, renew, renew-many, release, expire, reopen, abandon, admit, revoke, write, noop, barrier, configuration]
          description: >-
            The kind of command. `lead` records a new leader, `reopen` ends a lock delay, `abandon` removes a waiter
            from its queue, and `admit` grants a slot to a waiter. `noop`, `barrier` and `configuration` are Raft's own entries.
        name: {$ref: '#/components/schemas/NameOrSlot'}
        holder: {$ref: '#/components/schemas/Holder'}
        request_id: {$ref: '#/components/schemas/RequestID'}
        token: {$ref: '#/components/schemas/Token'}
        renewal: {$ref: '#/components/schemas/Index', description: 'For `expire`, the index of the grant or renewal that started the expired TTL.'}
        of_term: {$ref: '#/components/schemas/Index', description: 'For `expire`, the term of the leader that proposed the expiry.'}
        ttl_ms: {$ref: '#/components/schemas/TTL'}
        wait_ms: {$ref: '#/components/schemas/Wait'}
        lock_delay_ms: {$ref: '#/components/schemas/LockDelay'}
        value: {$ref: '#/components/schemas/Value'}
        reclaim: {type: boolean}
        reclaim_token: {$ref: '#/components/schemas/Token', description: Only an acquire with slots stores it.}
        slots: {$ref: '#/components/schemas/Slots'}
        renewals: {type: array, items: {$ref: '#/components/schemas/Renewal'}, description: 'For `renew-many`, the grants to renew.'}
        place: {$ref: '#/components/schemas/Index', description: 'For `abandon`, the index of the entry that queued the waiter.'}
        reason: {type: string, description: 'For `abandon` and `revoke`, the reason.'}
        by: {$ref: '#/components/schemas/By'}
        register: {$ref: '#/components/schemas/Name', description: 'For `write`, the name of the register.'}
        lease: {$ref: '#/components/schemas/NameOrSlot', description: 'For `write`, the lease that the write names.'}
        node: {$ref: '#/components/schemas/Node', description: 'For `lead`, the new leader.'}
        cluster_id: {$ref: '#/components/schemas/ClusterID', description: 'For `lead`, the cluster ID.'}
        members: {type: array, items: {$ref: '#/components/schemas/Member'}, description: 'For `configuration`, the members.'}
    Version:
      type: object
      required: [version, go]
      properties:
        version: {type: string}
        go: {type: string}
        gitVersion: {type: string, description: "A constant for Kubernetes clients, which require a semantic version in this field."}
    Live:
      type: object
      required: [live]
      properties:
        live: {type: boolean, const: true}
    Ready:
      type: object
      required: [ready]
      properties:
        ready: {type: boolean, const: true}
    Problem:
      type: object
      description: The body of every error response (RFC 9457).
      required: [type, title, status, code, detail]
      properties:
        type: {type: string, const: 'about:blank'}
        title: {type: string}
        status: {type: integer, description: The HTTP status of the response.}
        code: {$ref: '#/components/schemas/Code'}
        detail: {type: string, description: 'A message for people that says what happened and what to do next.'}
        field: {type: string, description: 'The invalid field or parameter. If the error is not about a single field or parameter, this is `body`, `query`, `path` or `scheme`.'}
        lease: {$ref: '#/components/schemas/Lease', description: The current state of the lease.}
        leader: {$ref: '#/components/schemas/Node'}
        retry_after_ms: {$ref: '#/components/schemas/Millis', description: How long to wait before a retry.}
        request_id: {$ref: '#/components/schemas/RequestID', description: The request ID of the acquire.}
        how: {$ref: '#/components/schemas/How', description: How the grant ended.}
        by: {$ref: '#/components/schemas/By'}
        index: {$ref: '#/components/schemas/Index', description: 'The index of the entry that ended the grant. For `compacted`, the index after which events are kept. For `renewed`, the index of the latest renewal.'}
        token: {$ref: '#/components/schemas/Token', description: The token of the grant that ended.}
        highest_token: {$ref: '#/components/schemas/Token', description: The highest token that the register has accepted.}
    Compacted:
      $ref: '#/components/schemas/Problem'
      required: [index]
      properties: {status: {const: 410}, code: {enum: [compacted]}}
    Code:
      type: string
      description: The error code, which programs should use to tell errors apart.
      oneOf:
        - {const: not_leader, description: This node follows another node. Send the request to that node.}
        - {const: invalid_argument, description: A field is invalid. Correct it.}
        - {const: tls_required, description: The node requires TLS. Use https.}
        - {const: unauthenticated, description: The API key is missing or unknown. Send a valid key.}
        - {const: forbidden, description: 'The API key does not allow the request, the request came from an untrusted web page, or fault injection is off.'}
        - {const: not_found, description: 'The path, the member or the fault does not exist.'}
        - {const: method_not_allowed, description: The path does not support this method.}
        - {const: request_timeout, description: The body took too long to arrive. Retry the request.}
        - {const: held, description: The lease is held. Retry later or wait in the queue.}
        - {const: cooling, description: The lease is in a lock delay. Retry later or wait in the queue.}
        - {const: wait_timeout, description: The wait time has passed and the request has left the queue. Retry the request.}
        - {const: not_upgraded, description: 'Some members may not support slots. Upgrade, start or remove the members that the detail names.'}
        - {const: unsafe_change, description: The membership change could stop the cluster. Follow the advice in the detail.}
        - {const: control_failed, description: The script of `--lab-control` failed. The detail has its message.}
        - {const: not_holder, description: The token belongs to another holder.}
        - {const: lease_lost, description: The grant has ended. Stop the work that the lease protected.}
        - {const: request_ended, description: The grant of this request has ended. Acquire with a new request_id.}
        - {const: compacted, description: The events are no longer kept. List the leases and resume from the index of the list.}
        - {const: stale_token, description: The register refuses the token. Stop writing.}
        - {const: renewed, description: A later renewal has been applied. Retry only if this renewal is still needed.}
        - {const: body_too_large, description: The body exceeds the size limit. Send a smaller body.}
        - {const: token_required, description: 'The register has accepted a token. Send a token, or set unfenced to true.'}
        - {const: other_cluster, description: The node belongs to another cluster. Send the request to a node of the intended cluster.}
        - {const: too_many_leases, description: The server has reached its limit of leases. Retry later.}
        - {const: too_many_waiters, description: The queue is full. Retry later.}
        - {const: too_many_registers, description: The server has reached its limit of registers. Write to an existing register.}
        - {const: quota_exceeded, description: The request would grow the state beyond its quota. Retry later.}
        - {const: internal, description: The request failed because of a bug or a failing disk. The node's log has the details.}
        - {const: no_leader, description: 'This node knows no leader that serves requests, or a redirect led to a node that is not the leader. Retry the request.'}
        - {const: no_quorum, description: This node cannot reach a quorum. Retry on another node.}
        - {const: transferring, description: Leadership is being transferred. Retry the request.}
        - {const: overloaded, description: The node receives more work than it can do. Retry on the same node after retry_after_ms.}
        - {const: not_ready, description: The node is not ready. Send clients to another node.}
        - {const: outcome_unknown, description: The request may or may not be applied. Retry with the same request_id.}
