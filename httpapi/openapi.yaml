# The HTTP API of a node. openapi_test.go fails when this and the handlers differ.
# 3.1, because few tools read 3.2, which could describe the stream of events.
openapi: 3.1.0
info:
  title: leasehold
  version: '1'
  license: {name: Apache-2.0, identifier: Apache-2.0}
  summary: Leases with fencing tokens, agreed on by Raft.
  description: |
    One client at a time holds a named lease, and keeps it by renewing it. A lease that is not renewed expires.
    Every grant has a fencing token, with which the thing that the lease protects can refuse a holder that was replaced.

    * JSON in, JSON out. Times are whole milliseconds, in fields whose names end in `_ms`. Other times are for people to read.
    * Requests are read strictly: a field or parameter that is unknown, given twice, null, of another type or out of bounds is
      400 `invalid_argument` with its name. No value that was sent is changed. The content type of a request is not looked at.
    * Answers may get more fields in later versions; ignore those that you do not know.
    * Any node can be asked. What only the leader can answer is redirected to it by 307; follow it with the same method and body.
    * HEAD is as GET. Another method on a path is answered as `components/responses/MethodNotAllowed`,
      a path that is not here as `components/responses/NotFound`, a path with an empty, `.` or `..` segment, or a call without TLS to nodes that speak it, as `components/responses/NotRouted`.
    * A request may name the cluster that it is for, by the `cluster_id` in a header `X-Leasehold-Cluster`. A node of another cluster then answers
      `components/responses/OtherCluster`, and nothing happens.
    * A node that was started with `--keys` asks for a key. The `security` of a call names the role that the key needs: `read`, `write`, which is read and writes to
      the names of the key, or `admin`, which is everything; `[]` is for everybody. Without a key that the node knows the answer is `components/responses/Unauthenticated`,
      with one that is not for this call or name `components/responses/Forbidden`.
    * `docs/API.md` shows every call at work.
security: [{}, {key: [read]}, {bearer: [read]}] # of calls that do not say otherwise
servers:
  - url: http://127.0.0.1:8001
    description: Node n1 of `make cluster`.
tags:
  - {name: leases, description: Leases and those who hold them.}
  - {name: registers, description: 'A resource that a token protects, built in to try fencing with.'}
  - {name: events, description: What happens.}
  - {name: node, description: 'What the node that is asked knows, whoever leads.'}
  - {name: faults, description: 'What is made to go wrong in the node that is asked, whoever leads. For labs only. `docs/FAULTS.md` says what each fault does.'}

paths:
  /v1/acquire:
    post:
      operationId: acquire
      security: &write [{}, {key: [write]}, {bearer: [write]}]
      tags: [leases]
      summary: Ask for a lease.
      description: >-
        The lease is granted if it is free and nobody waits for it. With `wait_ms` the request queues otherwise, and stays open until it is
        granted or the wait is over; closing the connection gives up the position in the queue, never a grant. To repeat a request with the same `request_id` is safe: it gets the
        same grant again (`replayed`), the place it has, or is told that its grant is over.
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
      summary: Keep a lease.
      description: >-
        The TTL begins again. To repeat a renew does no harm. One that changes something may name the index of an earlier answer about the grant, in a header
        `X-Leasehold-Unrenewed-Since`. The renew is refused if the grant has been renewed in any way since then, so a delayed attempt cannot bring back an old value or TTL.
        Every other call refuses this header with 400.
      parameters:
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
      summary: Keep many leases of one holder.
      description: >-
        By one log entry, so it costs as much as one renew. Each renewal is answered for itself, in the order of the request; some may be refused. To repeat it does no harm.
      parameters:
        - $ref: '#/components/parameters/Via'
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/RenewManyRequest'}}}
      responses:
        '200':
          description: What each renewal came to. Look at `renewed` of each.
          headers: &place
            X-Leasehold-Node: {$ref: '#/components/headers/Node'}
            X-Leasehold-Cluster: {$ref: '#/components/headers/Cluster'}
            X-Leasehold-Life: {$ref: '#/components/headers/Life'}
            X-Leasehold-Term: {$ref: '#/components/headers/Term'}
            X-Leasehold-Index: {$ref: '#/components/headers/Index'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RenewMany'}
              examples:
                some:
                  value:
                    {"results":[{"name":"jobs/nightly","token":4,"renewed":true,"ttl_ms":3600000,"remaining_ms":3599999},
                     {"name":"jobs/weekly","token":1,"renewed":false,"code":"lease_lost",
                     "detail":"lease is lost: this lease has no grant with token 1, either live or among the last 1024 that ended (no such grant); stop the work that the lease protected, and acquire it again to get a new token"}],
                     "term":2,"index":11}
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
      summary: Give a lease back.
      description: The first of those who wait is granted in the same log entry. To repeat a release is a success while the grant is among the last 1,024 that ended.
      parameters:
        - $ref: '#/components/parameters/Via'
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/ReleaseRequest'}}}
      responses:
        '200':
          description: The grant is over.
          headers: *place
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Release'}
              examples:
                released: {value: {"name":"jobs/nightly","token":4,"index":13,"already":false}}
                repeated: {value: {"name":"jobs/nightly","token":4,"index":13,"already":true}}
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
      summary: Several calls in one request.
      description: >-
        Acquires that do not wait, renews and releases, of any holders. They take effect in their order, each by a log entry of its own, and each is answered for itself:
        one that is refused does nothing to the others. To repeat a batch is safe if every acquire has a `request_id`.
      parameters:
        - $ref: '#/components/parameters/Via'
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/BatchRequest'}}}
      responses:
        '200':
          description: What each call came to. Look for the `problem` of each.
          headers: *place
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Batch'}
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
      summary: Take a lease away.
      description: >-
        For operators. It needs the token that was seen, so that it does not hit the next holder. To repeat a revoke is a success.
      parameters:
        - $ref: '#/components/parameters/Via'
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/RevokeRequest'}}}
      responses:
        '200':
          description: The grant is over.
          headers: *place
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Revoke'}
              examples:
                revoked: {value: {"name":"jobs/nightly","token":13,"index":20,"already":false}}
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
      description: A free one is an answer, too, with `state` `free`.
      parameters:
        - $ref: '#/components/parameters/Name'
        - $ref: '#/components/parameters/Via'
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: The lease. A stale read has `stale` and what goes with it.
          headers: *place
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Lease'}
              examples:
                held:
                  value:
                    {"name":"jobs/nightly","state":"held","holder":"alice","token":4,"ttl_ms":3600000,"remaining_ms":3598586,
                     "request_id":"alice-1","granted_at":"2026-12-01T00:56:52.256Z","renewed_at":"2026-12-01T00:56:52.256Z","renewals":0,
                     "waiters":0,"cluster_id":"3ca863fe2b42d099","term":2,"index":8}
                stale:
                  value:
                    {"name":"jobs/nightly","state":"held","holder":"alice","token":4,"ttl_ms":3600000,"request_id":"alice-1",
                     "granted_at":"2026-12-01T00:56:52.256Z","renewed_at":"2026-12-01T00:56:52.256Z","renewals":0,"waiters":0,
                     "cluster_id":"3ca863fe2b42d099","term":2,"index":8,"stale":true,"applied_index":8,"leader":{"id":"n1",
                     "address":"127.0.0.1:8001"},"last_contact_ms":75}
                cooling:
                  value:
                    {"name":"jobs/clean","state":"cooling","lock_delay_ms":60000,"cooling_since":23,"remaining_ms":59970,"renewals":0,
                     "waiters":0,"last":{"token":22,"holder":"carol","how":"revoked","reason":"carol hangs","index":23,
                     "at":"2026-12-01T01:21:48.537Z","why":"an operator revoked it at index 23: carol hangs"},
                     "cluster_id":"1274c674029de746","term":2,"index":24}
        '307': {$ref: '#/components/responses/NotLeader'}
        '400': {$ref: '#/components/responses/Invalid'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/ReadUnavailable'}
  /v1/leases:
    get:
      operationId: leases
      tags: [leases]
      summary: List the leases that are held or cooling.
      description: In order of name. Free ones are not listed.
      parameters:
        - $ref: '#/components/parameters/Via'
        - $ref: '#/components/parameters/Prefix'
        - $ref: '#/components/parameters/Limit'
        - name: after
          in: query
          description: Only names that come after this one. Take it from `next` of the page before.
          schema: {$ref: '#/components/schemas/PartOfName'}
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: A page of them.
          headers: *place
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Leases'}
              examples:
                one:
                  value:
                    {"leases":[{"name":"jobs/nightly","state":"held","holder":"bob","token":13,"ttl_ms":3600000,"remaining_ms":3597512,
                     "request_id":"bob-2","granted_at":"2026-12-01T01:21:45.815Z","renewed_at":"2026-12-01T01:21:45.815Z","renewals":0,
                     "waiters":0,"last":{"token":4,"holder":"alice","how":"released","index":13,"at":"2026-12-01T01:21:45.815Z",
                     "why":"alice released it at index 13"}}],"next":"","index":19}
        '307': {$ref: '#/components/responses/NotLeader'}
        '400': {$ref: '#/components/responses/Invalid'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/ReadUnavailable'}
  /v1/requests/{request_id}:
    get:
      operationId: requests
      tags: [leases]
      summary: What became of an acquire.
      description: >-
        For a client that lost the answer. An empty list means that nothing is known: no grant was made, or it is not among the last 1,024 that ended.
      parameters:
        - name: request_id
          in: path
          required: true
          schema: {$ref: '#/components/schemas/RequestID'}
        - name: name
          in: query
          description: Only of the lease with this name. That is quick, however many leases there are.
          schema: {$ref: '#/components/schemas/Name'}
        - $ref: '#/components/parameters/Via'
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: What the live grants, the queues and the latest ended grants know of the request id.
          headers: *place
          content:
            application/json:
              schema: {type: array, items: {$ref: '#/components/schemas/Request'}}
              examples:
                queued: {value: [{"name":"jobs/nightly","holder":"bob","state":"queued","token":0,"index":12}]}
                ended: {value: [{"name":"jobs/nightly","holder":"alice","state":"ended","token":4,"how":"released","index":13}]}
                unknown: {value: []}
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
        With a `token`: only if it is no lower than the highest that came with an accepted write. With a `lease` as well: only if that token is also the live one of
        that lease. With neither: always, and the answer says `fenced: false`. A write that is repeated is another write.
      parameters:
        - $ref: '#/components/parameters/Name'
        - $ref: '#/components/parameters/Via'
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/WriteRequest'}}}
      responses:
        '200':
          description: It is written.
          headers: *place
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Write'}
              examples:
                fenced:
                  value:
                    {"name":"config/target","value":"bob was here","index":25,"token":13,"lease":"","fenced":true,"verdict":"accepted",
                     "highest_token":13,"accepted":1,"refused":0,"cluster_id":"1274c674029de746","term":2}
                unfenced:
                  value:
                    {"name":"config/target","value":"no token at all","index":28,"token":0,"lease":"","fenced":false,"verdict":"accepted",
                     "highest_token":13,"accepted":2,"refused":2,"cluster_id":"1274c674029de746","term":2}
        '307': {$ref: '#/components/responses/NotLeader'}
        '400': {$ref: '#/components/responses/Invalid'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '408': {$ref: '#/components/responses/SlowBody'}
        '412': {$ref: '#/components/responses/StaleToken'}
        '413': {$ref: '#/components/responses/LargeBody'}
        '429': {$ref: '#/components/responses/TooManyRegisters'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/WriteUnavailable'}
        '504': {$ref: '#/components/responses/Unknown'}
    get:
      operationId: getRegister
      tags: [registers]
      summary: Read a register.
      description: One that was never written to has zeros.
      parameters:
        - $ref: '#/components/parameters/Name'
        - $ref: '#/components/parameters/Via'
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: The register. A stale read has `stale` and what goes with it.
          headers: *place
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Register'}
              examples:
                written:
                  value:
                    {"name":"config/target","value":"no token at all","highest_token":13,"accepted":2,"refused":2,"writes":[{"index":25,
                     "token":13,"lease":"","verdict":"accepted","at":"2026-12-01T01:21:48.654Z"},{"index":26,"token":4,"lease":"",
                     "verdict":"stale_token","at":"2026-12-01T01:21:48.671Z"},{"index":27,"token":13,"lease":"jobs/nightly",
                     "verdict":"not_live","at":"2026-12-01T01:21:48.680Z"},{"index":28,"token":0,"lease":"","verdict":"accepted",
                     "at":"2026-12-01T01:21:48.692Z"}],"cluster_id":"1274c674029de746","term":2,"index":28}
        '307': {$ref: '#/components/responses/NotLeader'}
        '400': {$ref: '#/components/responses/Invalid'}
        '500': {$ref: '#/components/responses/Internal'}
        '503': {$ref: '#/components/responses/ReadUnavailable'}
  /v1/events:
    get:
      operationId: events
      tags: [events]
      summary: What happens, as it happens, until you disconnect.
      description: >-
        Any node answers, from what it has applied. A reader that takes nothing for 10 s, or falls more than 1,000 entries behind, is cut off, and resumes.
      parameters:
        - $ref: '#/components/parameters/Via'
        - name: since
          in: query
          description: >-
            Begin after this index. 0 asks for every event, which is refused once some are no longer kept. Absent, the stream begins with the next event. The index may lie in the future.
          schema: {$ref: '#/components/schemas/Index'}
        - $ref: '#/components/parameters/Prefix'
        - name: Last-Event-ID
          in: header
          description: What a browser sends when it connects again. Counts for more than `since`.
          schema: {$ref: '#/components/schemas/Index'}
      responses:
        '200':
          description: >-
            Server-sent events, each of an `event:` with its kind, a `data:` with one JSON object and, but for `compacted`, an `id:` to resume from: the index of
            the log entry, or the `since` of a heartbeat. All events of one entry have the same id. A heartbeat comes at once and then every second. Its id stands behind a
            comment that a carriage return ends, so only who ends lines there, as browsers do, sees it. After `compacted` the stream ends:
            list the leases, and resume with the index of the first page.
          headers: *place
          content:
            text/event-stream:
              schema: {type: string}
              # The data, by the name of the event. OpenAPI 3.1 has no words for it.
              x-events:
                heartbeat: {$ref: '#/components/schemas/Heartbeat'}
                compacted: {$ref: '#/components/schemas/Compacted'}
                default: {$ref: '#/components/schemas/Event'}
        '400': {$ref: '#/components/responses/Invalid'}
        '410': {$ref: '#/components/responses/Compacted'}
        '500': {$ref: '#/components/responses/Internal'}
  /v1/status:
    get:
      operationId: status
      tags: [node]
      summary: This node's own view.
      parameters:
        - $ref: '#/components/parameters/Via'
      responses:
        '200':
          description: Its place in the cluster and in the log.
          headers: *place
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Status'}
              examples:
                leader:
                  value:
                    {"id":"n1","address":"127.0.0.1:8001","role":"leader","term":2,"leader":{"id":"n1","address":"127.0.0.1:8001"},
                     "cluster_id":"1274c674029de746","life_id":"1274c674029de746","last_index":28,"commit_index":28,"applied_index":28,"snapshot_index":0,
                     "state_hash":"5a4e0056b8ae9cc2","last_contact_ms":0,"peers":[{"id":"n2","address":"127.0.0.1:8002","reachable":true,
                     "last_heard_ms":44},{"id":"n3","address":"127.0.0.1:8003","reachable":true,"last_heard_ms":44}],"leases":1,"waiters":0,
                     "registers":1,"version":"dev","uptime_ms":8231,"lab":false}
        '400': {$ref: '#/components/responses/Invalid'}
        '500': {$ref: '#/components/responses/Internal'}
  /v1/cluster:
    get:
      operationId: cluster
      tags: [node]
      summary: The members.
      parameters:
        - $ref: '#/components/parameters/Via'
      responses:
        '200':
          description: The members by the latest configuration in this node's log.
          headers: *place
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Cluster'}
              examples:
                three:
                  value:
                    {"cluster_id":"1274c674029de746","leader":{"id":"n1","address":"127.0.0.1:8001"},"voters":3,"majority":2,
                     "members":[{"id":"n1","address":"127.0.0.1:8001","suffrage":"voter","reachable":true,"last_heard_ms":0,"behind":0},
                     {"id":"n2","address":"127.0.0.1:8002","suffrage":"voter","reachable":true,"last_heard_ms":44,"behind":0},{"id":"n3",
                     "address":"127.0.0.1:8003","suffrage":"voter","reachable":true,"last_heard_ms":44,"behind":0}]}
        '400': {$ref: '#/components/responses/Invalid'}
        '500': {$ref: '#/components/responses/Internal'}
  /v1/remove-node:
    post:
      operationId: removeNode
      tags: [node]
      summary: Take a member out of the cluster, for good.
      description: >-
        For operators. The node ends; with an empty folder it may join again, as another member. A leader that is to go hands over first. After a lost answer look at the members before you repeat it: who has joined in the meantime may have the same id.
      parameters:
        - $ref: '#/components/parameters/Via'
      security: *admin
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/RemoveNodeRequest'}}}
      responses:
        '200':
          description: It is no member any more.
          headers: *place
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RemoveNode'}
              examples:
                removed: {value: {"id":"n2","index":32}}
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
      summary: Have another node lead.
      description: For operators, before the machine of the leader is stopped, for example. Holders keep their leases.
      parameters:
        - $ref: '#/components/parameters/Via'
      security: *admin
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/TransferRequest'}}}
      responses:
        '200':
          description: The node that leads now.
          headers: *place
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
      summary: This node's Raft log, decoded.
      parameters:
        - $ref: '#/components/parameters/Via'
        - name: from
          in: query
          description: >-
            Begin at this index. Below the first entry that the node has, begin there; beyond the last, the answer has no entries.
          schema: {$ref: '#/components/schemas/Index', default: 0}
        - $ref: '#/components/parameters/Limit'
      responses:
        '200':
          description: A part of the log.
          headers: *place
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Log'}
              examples:
                one:
                  value:
                    {"first":1,"last":28,"entries":[{"index":4,"term":2,"at":"2026-12-01T01:21:43.027Z","kind":"acquire",
                     "name":"jobs/nightly","holder":"alice","request_id":"alice-1","ttl_ms":3600000}]}
        '400': {$ref: '#/components/responses/Invalid'}
        '500': {$ref: '#/components/responses/Internal'}
  /v1/snapshot:
    get:
      operationId: snapshot
      security: *admin
      tags: [node]
      summary: A backup of the state of the cluster.
      description: >-
        What `leasehold snapshot save` writes into a file, and `snapshot restore` makes a cluster of. It has a hash in it, by which `snapshot inspect` tells whether it is whole.
      parameters:
        - $ref: '#/components/parameters/Via'
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: The state after the entry that the headers name.
          headers: *place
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
      summary: Let this node log more, or less, for a while.
      description: The level that it was started with comes back by itself.
      parameters:
        - $ref: '#/components/parameters/Via'
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/LogLevelRequest'}}}
      responses:
        '200':
          description: It is on.
          headers: *place
          content:
            application/json:
              schema: {$ref: '#/components/schemas/LogLevel'}
              examples:
                debug: {value: {"node":"n1","level":"debug","for_ms":600000,"then":"info"}}
        '400': {$ref: '#/components/responses/Invalid'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '408': {$ref: '#/components/responses/SlowBody'}
        '413': {$ref: '#/components/responses/LargeBody'}
  /v1/faults:
    get:
      operationId: faults
      tags: [faults]
      summary: The faults that are on in this node.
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
      summary: Make something go wrong in this node, for a while.
      description: >-
        It heals by itself when its time is over, or when the node stops. A fault for `clients` may stall this call, too, and every other; then only its end heals it.
      parameters:
        - $ref: '#/components/parameters/Via'
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: '#/components/schemas/FaultRequest'}}}
      responses:
        '200':
          description: It is on.
          headers: *place
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Fault'}
        '400': {$ref: '#/components/responses/Invalid'}
        '403': {$ref: '#/components/responses/NoLab'}
        '408': {$ref: '#/components/responses/SlowBody'}
        '413': {$ref: '#/components/responses/LargeBody'}
    delete:
      operationId: healFaults
      security: *admin
      tags: [faults]
      summary: Heal all faults of this node now.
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
      summary: Heal one fault of this node now.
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
      summary: What this node has counted, for Prometheus.
      parameters:
        - $ref: '#/components/parameters/Via'
      responses:
        '200':
          description: Its metrics, with a line of help for each, in the text format 0.0.4.
          headers: *place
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
      summary: 200 while the process runs.
      parameters:
        - $ref: '#/components/parameters/Via'
      responses:
        '200':
          description: It runs.
          headers: *place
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
      summary: 200 while this node can serve.
      parameters:
        - $ref: '#/components/parameters/Via'
      responses:
        '200':
          description: A leader is known and this node is caught up.
          headers: *place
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
      summary: The version of this node.
      parameters:
        - name: timeout
          in: query
          description: Has no effect. Kubernetes clients send it with every discovery request.
          schema: {type: string}
        - $ref: '#/components/parameters/Via'
      responses:
        '200':
          description: Its version, and that of Go which built it.
          headers: *place
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Version'}
              examples:
                built: {value: {"version":"dev","go":"go1.26.8","gitVersion":"v0.0.0-leasehold"}}
        '400': {$ref: '#/components/responses/Invalid'}
        '500': {$ref: '#/components/responses/Internal'}
  /openapi.yaml:
    get:
      operationId: openapi
      security: []
      tags: [node]
      summary: This description.
      parameters:
        - $ref: '#/components/parameters/Via'
      responses:
        '200':
          description: OpenAPI 3.1, as YAML.
          headers: *place
          content:
            application/yaml:
              schema: {type: string}
        '400': {$ref: '#/components/responses/Invalid'}
  /:
    get:
      operationId: welcome
      security: []
      tags: [node]
      summary: A list of the calls, for people. Browsers, which accept text/html, get a page.
      parameters:
        - $ref: '#/components/parameters/Via'
      responses:
        '200':
          description: Plain text.
          headers: *place
          content:
            text/plain; charset=utf-8:
              schema: {type: string}
        '400': {$ref: '#/components/responses/Invalid'}
        '500': {$ref: '#/components/responses/Internal'}

components:
  securitySchemes:
    key: {type: apiKey, in: header, name: X-Leasehold-Key, description: Survives a redirect to the leader.}
    bearer: {type: http, scheme: bearer, description: Most clients drop it in a redirect.}
  parameters:
    Via:
      name: via
      in: query
      description: >-
        The node that sent the request on, set by a redirect. A node that gets a request with it and does not lead answers 503, and does not send it on again.
      schema: {type: string}
    RequestIDInQuery:
      name: request_id
      in: query
      description: >-
        As in the body; if it is in both, it must be the same. A redirect of a request that waited has it, so that a client which named none keeps its place.
      schema: {$ref: '#/components/schemas/RequestID'}
    Name:
      name: name
      in: path
      required: true
      description: Its slashes may be written as they are, they belong to the name.
      schema: {$ref: '#/components/schemas/Name'}
    Consistency:
      name: consistency
      in: query
      description: >-
        `linearizable` (the default) is answered by the leader alone and is no older than the request. `stale` is answered by any node from what it has applied, however old, and
        the answer says how old.
      schema: {enum: [linearizable, stale], default: linearizable}
    Prefix:
      name: prefix
      in: query
      description: Only what has a name that begins with this.
      schema: {$ref: '#/components/schemas/PartOfName'}
    Limit:
      name: limit
      in: query
      description: The most items in a page.
      schema: {type: integer, minimum: 1, maximum: 1000, default: 100}

  headers:
    Node:
      required: true
      description: The node that answered.
      schema: {type: string}
    Cluster:
      description: The cluster of that node. Absent until it has one.
      schema: {type: string}
    Life:
      description: The `life_id` of that node. Absent until it has a cluster.
      schema: {type: string}
    Term:
      required: true
      description: The Raft term of the entry at X-Leasehold-Index.
      schema: {$ref: '#/components/schemas/Index'}
    Index:
      required: true
      description: The log index of the state that the answer was made from; of a write, that of its own entry.
      schema: {$ref: '#/components/schemas/Index'}
    Location:
      required: true
      description: The same request at the leader, marked with `via`. If the request waited here, with its `request_id` too.
      schema: {type: string, format: uri}
    RetryAfter:
      required: true
      description: "`retry_after_ms` in whole seconds, rounded up."
      schema: {type: integer, minimum: 1}
    Allow:
      required: true
      description: The methods of the path.
      schema: {type: string}

  responses:
    Granted:
      description: >-
        The client holds the lease. Count the TTL from before the request was sent; after a wait or a replay, renew once first. Send the token with every write to what the
        lease protects.
      headers: *place
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Grant'}
          examples:
            granted:
              value:
                {"name":"jobs/nightly","holder":"alice","token":4,"ttl_ms":3600000,"remaining_ms":3599999,"value":"","request_id":"alice-1",
                 "replayed":false,"cluster_id":"3ca863fe2b42d099","term":2,"index":4}
            replayed:
              value:
                {"name":"jobs/nightly","holder":"alice","token":4,"ttl_ms":3600000,"remaining_ms":3599912,"value":"","request_id":"alice-1",
                 "replayed":true,"cluster_id":"3ca863fe2b42d099","term":2,"index":5}
            waited:
              value:
                {"name":"jobs/nightly","holder":"bob","token":13,"ttl_ms":3600000,"remaining_ms":3599999,"value":"","request_id":"bob-2",
                 "replayed":false,"cluster_id":"1274c674029de746","term":2,"index":13}
            renewed:
              value:
                {"name":"jobs/nightly","holder":"alice","token":4,"ttl_ms":3600000,"remaining_ms":3599999,"value":"10.0.0.7:9000",
                 "request_id":"alice-1","replayed":false,"cluster_id":"3ca863fe2b42d099","term":2,"index":9}
    NotLeader:
      description: Nothing happened. Send the same request, with its method and body, to Location.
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
          examples:
            not_leader:
              value:
                {"type":"about:blank","title":"Temporary Redirect","status":307,"code":"not_leader",
                 "detail":"node n1 at 127.0.0.1:8001 is the leader; send the request to the leader (curl does so with -L)","leader":{"id":"n1",
                 "address":"127.0.0.1:8001"}}
    Invalid:
      description: Nothing happened. Mend the `field`; `detail` says what would be right.
      headers: *place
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
            spelling:
              value:
                {"type":"about:blank","title":"Bad Request","status":400,"code":"invalid_argument",
                 "detail":"Name is not a field; did you mean \"name\"? Field names are case-sensitive","field":"Name"}
    NotRouted:
      description: Nothing happened. The path has an empty, `.` or `..` segment (`invalid_argument`), or the nodes speak TLS and this came without (`tls_required`).
      headers: *place
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [field]
            properties: {status: {const: 400}, code: {enum: [invalid_argument, tls_required]}}
    Forbidden:
      description: >-
        Nothing happened. The key may not do that; or a web page of another origin asked, or one under a name that is none of the nodes'.
      headers: *place
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 403}, code: {enum: [forbidden]}}
    Unauthenticated:
      description: Nothing happened. The key is missing, unknown, or was taken back.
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
      description: The faults that are on, in the order in which they began. After a DELETE, those that it has healed.
      headers: *place
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Faults'}
    NoLab:
      description: >-
        Nothing happened. This node was not started with `--lab`; or a web page of another origin asked.
      headers: *place
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 403}, code: {enum: [forbidden]}}
    NoFault:
      description: No such fault is on. It may have healed itself.
      headers: *place
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 404}, code: {enum: [not_found]}}
    NotFound:
      description: There is no such path.
      headers: *place
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 404}, code: {enum: [not_found]}}
    MethodNotAllowed:
      description: The path has other methods, those of Allow.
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
      description: No member has that id.
      headers: *place
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 404}, code: {enum: [not_found]}}
    UnsafeChange:
      description: Nothing happened. The change could stop the cluster for good, or cannot work; `detail` says why, and what can.
      headers: *place
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 409}, code: {enum: [unsafe_change]}}
    SlowBody:
      description: Nothing happened. The body took longer than 30 s. Send it again.
      headers: *place
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 408}, code: {enum: [request_timeout]}}
    NotGranted:
      description: >-
        Nobody was granted, by the state of the lease that the answer shows. Ask again after `retry_after_ms`, or wait with `wait_ms`. After `wait_timeout` the place in the queue
        is given up.
      headers: &placeAndRetry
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
            required: [lease, retry_after_ms, request_id]
            properties: {status: {const: 409}, code: {enum: [held, cooling, wait_timeout]}}
          examples:
            held:
              value:
                {"type":"about:blank","title":"Conflict","status":409,"code":"held",
                 "detail":"lease is held: token 4 is live; retry later, or set wait_ms to wait for the lease","lease":{"name":"jobs/nightly","state":"held",
                 "holder":"alice","token":4,"ttl_ms":3600000,"remaining_ms":3599803,"request_id":"alice-1",
                 "granted_at":"2026-12-01T00:56:52.256Z","renewed_at":"2026-12-01T00:56:52.256Z","renewals":0,"waiters":0,
                 "cluster_id":"3ca863fe2b42d099","term":2,"index":6},"retry_after_ms":3599804,"request_id":"r-MA2B6JLCJ2T3IJHXNGPM5AH5KQ"}
            cooling:
              value:
                {"type":"about:blank","title":"Conflict","status":409,"code":"cooling",
                 "detail":"lease is cooling: the lock delay that began at index 23 has not ended yet; retry when the lock delay has ended",
                 "lease":{"name":"jobs/clean","state":"cooling","lock_delay_ms":60000,"cooling_since":23,"remaining_ms":59979,"renewals":0,
                 "waiters":0,"last":{"token":22,"holder":"carol","how":"revoked","reason":"carol hangs","index":23,
                 "at":"2026-12-01T01:21:48.537Z","why":"an operator revoked it at index 23: carol hangs"},"cluster_id":"1274c674029de746",
                 "term":2,"index":24},"retry_after_ms":59979,"request_id":"dave-1"}
            wait_timeout:
              value:
                {"type":"about:blank","title":"Conflict","status":409,"code":"wait_timeout",
                 "detail":"the wait is over: bob left the queue that it joined at index 7: its wait was over; a retry starts at the end of the queue",
                 "lease":{"name":"jobs/nightly","state":"held","holder":"alice","token":4,"ttl_ms":3600000,"remaining_ms":3598707,
                 "request_id":"alice-1","granted_at":"2026-12-01T00:56:52.256Z","renewed_at":"2026-12-01T00:56:52.256Z","renewals":0,
                 "waiters":0,"cluster_id":"3ca863fe2b42d099","term":2,"index":8},"retry_after_ms":3598708,"request_id":"bob-1"}
    NotHolder:
      description: The token is live, but of another holder. Give the holder that acquired it.
      headers: *place
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [lease]
            properties: {status: {const: 409}, code: {enum: [not_holder]}}
          examples:
            not_holder:
              value:
                {"type":"about:blank","title":"Conflict","status":409,"code":"not_holder",
                 "detail":"token belongs to another holder: token 4 is live but bob does not hold it; set holder to the holder that acquired the lease",
                 "lease":{"name":"jobs/nightly","state":"held","holder":"alice","token":4,"ttl_ms":3600000,"remaining_ms":3599895,
                 "value":"10.0.0.7:9000","request_id":"alice-1","granted_at":"2026-12-01T00:56:52.256Z",
                 "renewed_at":"2026-12-01T00:56:53.710Z","renewals":1,"waiters":0,"cluster_id":"3ca863fe2b42d099","term":2,"index":10}}
    LeaseLost:
      description: >-
        The grant of this token is over, or there never was one. `how` and `index` say how and where it ended, if that is known; `lease` shows who holds it now. A holder stops what the
        lease protected, and acquires again for a newer token. For a revoke: nothing was revoked.
      headers: *place
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [lease]
            properties: {status: {const: 410}, code: {enum: [lease_lost]}}
          examples:
            released:
              value:
                {"type":"about:blank","title":"Gone","status":410,"code":"lease_lost",
                 "detail":"lease is lost: the grant of token 4 ended at index 13 (alice released it at index 13); stop the work that the lease protected, and acquire it again to get a new token",
                 "lease":{"name":"jobs/nightly","state":"held","holder":"bob","token":13,"ttl_ms":3600000,"remaining_ms":3599880,
                 "request_id":"bob-2","granted_at":"2026-12-01T01:21:45.815Z","renewed_at":"2026-12-01T01:21:45.815Z","renewals":0,
                 "waiters":0,"last":{"token":4,"holder":"alice","how":"released","index":13,"at":"2026-12-01T01:21:45.815Z",
                 "why":"alice released it at index 13"},"cluster_id":"1274c674029de746","term":2,"index":15},"how":"released","index":13,
                 "token":4}
            expired:
              value:
                {"type":"about:blank","title":"Gone","status":410,"code":"lease_lost",
                 "detail":"lease is lost: the grant of token 17 ended at index 18 (erin did not renew it within its TTL; it expired at index 18); stop the work that the lease protected, and acquire it again to get a new token",
                 "lease":{"name":"jobs/hourly","state":"free","renewals":0,"waiters":0,"last":{"token":17,"holder":"erin","how":"expired",
                 "index":18,"at":"2026-12-01T01:21:47.148Z","why":"erin did not renew it within its TTL; it expired at index 18"},
                 "cluster_id":"1274c674029de746","term":2,"index":19},"how":"expired","index":18,"token":17}
            revoked:
              value:
                {"type":"about:blank","title":"Gone","status":410,"code":"lease_lost",
                 "detail":"lease is lost: the grant of token 13 ended at index 20 (an operator revoked it at index 20: bob hangs); stop the work that the lease protected, and acquire it again to get a new token",
                 "lease":{"name":"jobs/nightly","state":"free","renewals":0,"waiters":0,"last":{"token":13,"holder":"bob","how":"revoked",
                 "reason":"bob hangs","index":20,"at":"2026-12-01T01:21:48.323Z","why":"an operator revoked it at index 20: bob hangs"},
                 "cluster_id":"1274c674029de746","term":2,"index":21},"how":"revoked","index":20,"token":13}
    RequestEnded:
      description: The grant that this `request_id` made is over. Acquire with a new `request_id`.
      headers: *place
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [lease, request_id, how, index, token]
            properties: {status: {const: 410}, code: {enum: [request_ended]}}
          examples:
            request_ended:
              value:
                {"type":"about:blank","title":"Gone","status":410,"code":"request_ended",
                 "detail":"request has ended: the grant that this request made ended at index 13 (alice released it at index 13); acquire with a new request_id to get a new token",
                 "lease":{"name":"jobs/nightly","state":"held","holder":"bob","token":13,"ttl_ms":3600000,"remaining_ms":3599777,
                 "request_id":"bob-2","granted_at":"2026-12-01T01:21:45.815Z","renewed_at":"2026-12-01T01:21:45.815Z","renewals":0,
                 "waiters":0,"last":{"token":4,"holder":"alice","how":"released","index":13,"at":"2026-12-01T01:21:45.815Z",
                 "why":"alice released it at index 13"},"cluster_id":"1274c674029de746","term":2,"index":16},"request_id":"alice-1",
                 "how":"released","index":13,"token":4}
    Compacted:
      description: The events after `since` are no longer kept. List the leases, and resume with the index of the first page.
      headers: *place
      content: {application/problem+json: {schema: {$ref: '#/components/schemas/Compacted'}}}
    StaleToken:
      description: >-
        Nothing was written. If the register exists, it counts a refusal. A newer token has written, or the token is not the live one of the lease; `how` and `index` then say how its grant ended, if that
        is known. Whoever sent this no longer holds the lease and stops.
      headers: *place
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 412}, code: {enum: [stale_token]}}
          examples:
            overtaken:
              value:
                {"type":"about:blank","title":"Precondition Failed","status":412,"code":"stale_token",
                 "detail":"token is stale: token 4 came after token 13 had been seen; nothing was written, and the register will never accept this token because it has accepted a higher token",
                 "highest_token":13}
            not_live:
              value:
                {"type":"about:blank","title":"Precondition Failed","status":412,"code":"stale_token",
                 "detail":"token is not live: the grant of token 13 ended at index 20 (an operator revoked it at index 20: bob hangs); nothing was written, because the sender does not hold the lease",
                 "how":"revoked","index":20,"token":13,"highest_token":13}
    Renewed:
      description: Nothing happened. The grant was renewed at `index`, after the one that `X-Leasehold-Unrenewed-Since` names.
      headers: *place
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [index]
            properties: {status: {const: 412}, code: {enum: [renewed]}}
    LargeBody:
      description: Nothing happened. A body has at most 64 KiB.
      headers: *place
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 413}, code: {enum: [body_too_large]}}
    OtherCluster:
      description: Nothing happened. The request names another cluster than that of this node.
      headers: *place
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 421}, code: {enum: [other_cluster]}}
    TooMany:
      description: Nothing happened. A bound of the server is reached; ask again later.
      headers: *placeAndRetry
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [retry_after_ms, request_id]
            properties: {status: {const: 429}, code: {enum: [too_many_leases, too_many_waiters, quota_exceeded]}}
    QuotaExceeded:
      description: The lease was not renewed, because the longer value would exceed the quota on the size of the state. A renewal without a longer value is never refused for this reason.
      headers: *placeAndRetry
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [retry_after_ms]
            properties: {status: {const: 429}, code: {enum: [quota_exceeded]}}
    TooManyRegisters:
      description: Nothing happened. Either the server allows no more registers, or the write would exceed the quota on the size of the state.
      headers: *place
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 429}, code: {enum: [too_many_registers, quota_exceeded]}}
    Internal:
      description: >-
        A bug, or a disk that fails. The log of the node says more. After a write its outcome is unknown, as with 504.
      headers: *place
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 500}, code: {enum: [internal]}}
    WriteUnavailable:
      description: >-
        Nothing happened. Ask again after `retry_after_ms`, any node. An acquire that waited keeps its place: ask the next leader with the same `request_id` within 5 s.
      headers: *placeAndRetry
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [retry_after_ms]
            properties: {status: {const: 503}, code: {enum: [no_leader, no_quorum, transferring]}}
          examples:
            no_leader:
              value:
                {"type":"about:blank","title":"Service Unavailable","status":503,"code":"no_leader",
                 "detail":"cannot redirect to the leader: node n3 redirected this request here, but n2 is not the leader either; nothing happened, so retry the request",
                 "retry_after_ms":1000}
    ReadUnavailable:
      description: Ask again after `retry_after_ms`, any node, or with `consistency=stale`.
      headers: *placeAndRetry
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [retry_after_ms]
            properties: {status: {const: 503}, code: {enum: [no_leader, no_quorum]}}
          examples:
            no_leader:
              value:
                {"type":"about:blank","title":"Service Unavailable","status":503,"code":"no_leader",
                 "detail":"cannot redirect to the leader: node n3 redirected this request here, but n2 is not the leader either; nothing happened, so retry the request",
                 "retry_after_ms":1000}
    NotReady:
      description: No leader is known or this node is not caught up. Send clients to another node.
      headers: *placeAndRetry
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            required: [retry_after_ms]
            properties: {status: {const: 503}, code: {enum: [not_ready]}}
    Unknown:
      description: >-
        It may have happened, may yet happen, or not: leadership was lost while the entry was on its way. Repeat it to learn which, an acquire with the same `request_id`. To
        repeat a write to a register is another write: read the register instead. To repeat a transfer may have yet another node lead: look who leads.
      headers: *place
      content:
        application/problem+json:
          schema:
            $ref: '#/components/schemas/Problem'
            properties: {status: {const: 504}, code: {enum: [outcome_unknown]}}

  schemas:
    # What clients name.
    Name:
      type: string
      description: >-
        1 to 255 bytes of `A-Z a-z 0-9 . _ : @ = + -` in segments joined by single slashes, none of them empty, `.` or `..`.
      minLength: 1
      maxLength: 255
      pattern: '^(\.{0,2}[A-Za-z0-9_:@=+-][A-Za-z0-9._:@=+-]*|\.{3}[A-Za-z0-9._:@=+-]*)(/(\.{0,2}[A-Za-z0-9_:@=+-][A-Za-z0-9._:@=+-]*|\.{3}[A-Za-z0-9._:@=+-]*))*$'
    NameOrNone:
      type: string
      oneOf: [{$ref: '#/components/schemas/Name'}, {const: ''}]
      description: Empty if it named none.
    PartOfName:
      type: string
      description: The beginning of a name, or nothing. It may end within a segment or with a slash.
      maxLength: 255
      pattern: '^((\.{0,2}[A-Za-z0-9_:@=+-][A-Za-z0-9._:@=+-]*|\.{3}[A-Za-z0-9._:@=+-]*)/)*[A-Za-z0-9._:@=+-]*$'
    Holder:
      type: string
      description: What a client calls itself. 1 to 255 bytes of printable UTF-8.
      minLength: 1
      maxLength: 255
      pattern: '^[\p{L}\p{M}\p{N}\p{P}\p{S} ]+$'
    RequestID:
      type: string
      description: A client's name for one acquire attempt. 1 to 128 printable ASCII characters without `/`.
      minLength: 1
      maxLength: 128
      pattern: '^[ -.0-~]+$'
    Value:
      type: string
      description: At most 4096 bytes of UTF-8.
      maxLength: 4096
    NodeID:
      type: string
      description: 1 to 64 of `A-Z a-z 0-9 . _ -`.
      minLength: 1
      maxLength: 64
      pattern: '^[A-Za-z0-9._-]+$'
    Reason:
      type: string
      description: 1 to 255 bytes of printable UTF-8.
      minLength: 1
      maxLength: 255
      pattern: '^[\p{L}\p{M}\p{N}\p{P}\p{S} ]+$'
    TTL:
      type: integer
      description: How long a grant lasts without renewal, in milliseconds. The bounds are flags of the server, these are the defaults.
      minimum: 100
      maximum: 86400000
    Wait:
      type: integer
      description: How long to wait in the queue, in milliseconds. 0 is not at all.
      minimum: 0
      maximum: 600000
    LockDelay:
      type: integer
      description: >-
        For so many milliseconds after the grant expired or was revoked nobody gets the lease. For resources that cannot compare tokens. Does not count after a release.
      minimum: 0
      maximum: 60000
    Token:
      type: integer
      format: uint64
      description: A fencing token, the log index of the entry that made the grant. Compare it together with `cluster_id`.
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
      description: Milliseconds.
      minimum: 0
    Time:
      type: string
      description: A wall-clock time in UTC with milliseconds, for people to read; nothing is decided by it. Empty if it is not known.
      pattern: '^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z)?$'
    How:
      enum: [released, expired, reclaimed, revoked]
      description: How a grant ended; by its holder, by its TTL, by the same holder asking anew, or by an operator.
    By:
      type: string
      description: Of a revoke, the name of the operator's key.

    # Requests.
    AcquireRequest:
      type: object
      additionalProperties: false
      required: [name, holder, ttl_ms]
      properties:
        name: {$ref: '#/components/schemas/Name'}
        holder: {$ref: '#/components/schemas/Holder'}
        ttl_ms: {$ref: '#/components/schemas/TTL'}
        wait_ms: {$ref: '#/components/schemas/Wait', default: 0}
        request_id: {$ref: '#/components/schemas/RequestID', description: 'Absent, the server makes one and returns it.'}
        value: {$ref: '#/components/schemas/Value', description: 'What the holder publishes, such as its address.', default: ''}
        lock_delay_ms: {$ref: '#/components/schemas/LockDelay', default: 0}
        reclaim:
          type: boolean
          default: false
          description: >-
            If the same holder holds the lease by another request, that grant ends and a new one begins, ahead of the queue. For a process that was restarted under its old name. Without `reclaim_token` it acts like a revoke of whichever grant the holder has when the request arrives.
        reclaim_token:
          $ref: '#/components/schemas/Token'
          description: >-
            Limits `reclaim`, which must be true, to the grant of this token. If that grant is not live, the request is an ordinary acquire.
    RenewRequest:
      type: object
      additionalProperties: false
      required: [name, holder, token]
      properties:
        name: {$ref: '#/components/schemas/Name'}
        holder: {$ref: '#/components/schemas/Holder'}
        token: {$ref: '#/components/schemas/Token'}
        ttl_ms: {$ref: '#/components/schemas/TTL', description: 'From now on. Absent, it stays as it is.'}
        value: {$ref: '#/components/schemas/Value', description: 'From now on. Absent, it stays as it is.'}
    RenewManyRequest:
      type: object
      additionalProperties: false
      required: [holder, renewals]
      properties:
        holder: {$ref: '#/components/schemas/Holder'}
        renewals: {type: array, minItems: 1, maxItems: 512, items: {$ref: '#/components/schemas/Renewal'}, description: No two of the same name.}
    Renewal:
      type: object
      additionalProperties: false
      required: [name, token]
      properties:
        name: {$ref: '#/components/schemas/Name'}
        token: {$ref: '#/components/schemas/Token'}
    ReleaseRequest:
      type: object
      additionalProperties: false
      required: [name, holder, token]
      properties:
        name: {$ref: '#/components/schemas/Name'}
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
      description: One call. One that is not as described gets a problem as its result; the others are carried out.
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
        name: {$ref: '#/components/schemas/Name'}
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
        to: {$ref: '#/components/schemas/NodeID', description: 'Who is to lead. Without it, the first voter that confirms the log.'}
    WriteRequest:
      type: object
      additionalProperties: false
      required: [value]
      properties:
        value: {$ref: '#/components/schemas/Value'}
        token: {$ref: '#/components/schemas/Token'}
        lease: {$ref: '#/components/schemas/Name', description: 'Of which the token must be the live one. Not without a token.'}
      dependentRequired: {lease: [token]}

    # Answers.
    Grant:
      type: object
      required: [name, holder, token, ttl_ms, remaining_ms, value, request_id, replayed, cluster_id, term, index]
      properties:
        name: {$ref: '#/components/schemas/Name'}
        holder: {$ref: '#/components/schemas/Holder'}
        token: {$ref: '#/components/schemas/Token'}
        ttl_ms: {$ref: '#/components/schemas/TTL'}
        remaining_ms: {$ref: '#/components/schemas/Millis', description: 'How much of the TTL was left when the answer was made.'}
        value: {$ref: '#/components/schemas/Value'}
        request_id: {$ref: '#/components/schemas/RequestID'}
        replayed: {type: boolean, description: 'This request was granted before, and the TTL runs from then.'}
        cluster_id: {$ref: '#/components/schemas/ClusterID'}
        term: {$ref: '#/components/schemas/Index', description: Of the entry that answered.}
        index: {$ref: '#/components/schemas/Index', description: Of the entry that answered.}
    RenewMany:
      type: object
      required: [results, term, index]
      properties:
        results: {type: array, items: {$ref: '#/components/schemas/RenewResult'}, description: 'One for each renewal, in their order.'}
        term: {$ref: '#/components/schemas/Index', description: Of the entry that answered.}
        index: {$ref: '#/components/schemas/Index', description: Of the entry that answered.}
    Batch:
      type: object
      required: [results]
      properties:
        results: {type: array, items: {$ref: '#/components/schemas/BatchResult'}, description: 'One for each call, in their order.'}
    BatchResult:
      type: object
      description: What the call would have been answered alone.
      properties:
        acquire: {$ref: '#/components/schemas/Grant'}
        renew: {$ref: '#/components/schemas/Grant'}
        release: {$ref: '#/components/schemas/Release'}
        problem: {$ref: '#/components/schemas/Problem', description: 'Instead. Its `status` is that of the call. After a 307, 503 or 504 send this call again.'}
    RenewResult:
      type: object
      description: What one renewal came to. One that was refused says why, as the problem of a renew does.
      required: [name, token, renewed]
      properties:
        name: {$ref: '#/components/schemas/Name'}
        token: {$ref: '#/components/schemas/Token'}
        renewed: {type: boolean, description: 'False: stop what the lease protects.'}
        ttl_ms: {$ref: '#/components/schemas/TTL'}
        remaining_ms: {$ref: '#/components/schemas/Millis', description: 'How much of the TTL was left when the answer was made. Absent if nothing is.'}
        code: {enum: [not_holder, lease_lost], description: Of a refusal.}
        detail: {type: string, description: 'Of a refusal, for people.'}
        how: {$ref: '#/components/schemas/How', description: The grant ended.}
        by: {$ref: '#/components/schemas/By'}
        index: {$ref: '#/components/schemas/Index', description: Where the grant ended.}
    ClusterID:
      type: string
      description: Of the cluster that counts these tokens. One that is created anew counts from the beginning, under another id.
    Release:
      type: object
      required: [name, token, index, already]
      properties:
        name: {$ref: '#/components/schemas/Name'}
        token: {$ref: '#/components/schemas/Token'}
        index: {$ref: '#/components/schemas/Index', description: Of the entry that ended the grant.}
        already: {type: boolean, description: It had been released before.}
    Revoke:
      type: object
      required: [name, token, index, already]
      properties:
        name: {$ref: '#/components/schemas/Name'}
        token: {$ref: '#/components/schemas/Token'}
        index: {$ref: '#/components/schemas/Index', description: Of the entry that ended the grant.}
        already: {type: boolean, description: It had been revoked before.}
    RemoveNode:
      type: object
      required: [id, index]
      properties:
        id: {$ref: '#/components/schemas/NodeID'}
        index: {$ref: '#/components/schemas/Index', description: Of the members without it.}
    Transfer:
      type: object
      required: [leader]
      properties:
        leader: {$ref: '#/components/schemas/Node'}
    Lease:
      type: object
      required: [name, state, renewals, waiters]
      properties:
        name: {$ref: '#/components/schemas/Name'}
        state: {enum: [free, held, cooling], description: While it is cooling nobody holds it and nobody gets it yet.}
        holder: {$ref: '#/components/schemas/Holder'}
        token: {$ref: '#/components/schemas/Token'}
        ttl_ms: {$ref: '#/components/schemas/TTL'}
        lock_delay_ms: {$ref: '#/components/schemas/LockDelay', description: 'Of the grant; while the lease is cooling, the one that runs.'}
        cooling_since: {$ref: '#/components/schemas/Index', description: Of the entry that began it.}
        remaining_ms: {$ref: '#/components/schemas/Millis', description: 'Of the TTL; while the lease is cooling, of the lock delay. Only the leader knows it.'}
        value: {$ref: '#/components/schemas/Value'}
        request_id: {$ref: '#/components/schemas/RequestID'}
        granted_at: {$ref: '#/components/schemas/Time'}
        renewed_at: {$ref: '#/components/schemas/Time'}
        renewals: {$ref: '#/components/schemas/Count', description: Of this grant.}
        waiters: {$ref: '#/components/schemas/Count', description: In the queue.}
        last: {$ref: '#/components/schemas/Last'}
        cluster_id: {$ref: '#/components/schemas/ClusterID'}
        term: {$ref: '#/components/schemas/Index', description: Of the state that was read.}
        index: {$ref: '#/components/schemas/Index', description: Of the state that was read.}
        stale: {$ref: '#/components/schemas/StaleRead/properties/stale'}
        applied_index: {$ref: '#/components/schemas/StaleRead/properties/applied_index'}
        leader: {$ref: '#/components/schemas/StaleRead/properties/leader'}
        last_contact_ms: {$ref: '#/components/schemas/StaleRead/properties/last_contact_ms'}
      dependentRequired: &staleTogether {stale: [applied_index, leader, last_contact_ms], applied_index: [stale]}
    Last:
      type: object
      description: How the grant before ended, if that is known.
      required: [token, holder, how, index, why]
      properties:
        token: {$ref: '#/components/schemas/Token'}
        holder: {type: string, description: Empty if that is no longer known.}
        how: {enum: [released, expired, reclaimed, revoked, ''], description: Empty if that is no longer known.}
        reason: {$ref: '#/components/schemas/Reason', description: Of a revoke.}
        by: {$ref: '#/components/schemas/By'}
        index: {$ref: '#/components/schemas/Index', description: Of the entry that ended it.}
        at: {$ref: '#/components/schemas/Time'}
        why: {type: string, description: 'In one sentence, for people.'}
    StaleRead:
      type: object
      description: What an answer that may be old says of itself.
      required: [stale, applied_index, leader, last_contact_ms]
      properties:
        stale: {type: boolean, const: true}
        applied_index: {$ref: '#/components/schemas/Index', description: Up to which this node has applied the log.}
        leader: {oneOf: [{$ref: '#/components/schemas/Node'}, {type: 'null'}], description: 'As this node knows it, null if it knows none.'}
        last_contact_ms: {type: [integer, 'null'], minimum: 0, description: 'How long ago this node heard from the leader, null if never.'}
    Node:
      type: object
      required: [id, address]
      properties:
        id: {type: string}
        address: {type: string, description: 'HOST:PORT, for clients and nodes alike.'}
    Leases:
      type: object
      required: [leases, next, index]
      properties:
        leases: {type: array, items: {$ref: '#/components/schemas/Lease'}}
        next: {type: string, description: 'The `after` of the next page, empty at the end.'}
        index: {$ref: '#/components/schemas/Index', description: 'Of the state that was read. To follow the leases from here on, give it to the events as `since`.'}
        stale: {$ref: '#/components/schemas/StaleRead/properties/stale'}
        applied_index: {$ref: '#/components/schemas/StaleRead/properties/applied_index'}
        leader: {$ref: '#/components/schemas/StaleRead/properties/leader'}
        last_contact_ms: {$ref: '#/components/schemas/StaleRead/properties/last_contact_ms'}
      dependentRequired: *staleTogether
    Request:
      type: object
      required: [name, holder, state, token, index]
      properties:
        name: {$ref: '#/components/schemas/Name'}
        holder: {$ref: '#/components/schemas/Holder'}
        state: {enum: [granted, queued, ended], description: Granted means that the grant is live.}
        token: {$ref: '#/components/schemas/Index', description: 'Of its grant, 0 while it is queued.'}
        how: {$ref: '#/components/schemas/How'}
        reason: {$ref: '#/components/schemas/Reason', description: Of a revoke.}
        by: {$ref: '#/components/schemas/By'}
        index: {$ref: '#/components/schemas/Index', description: 'Of the entry that granted, queued or ended it.'}
    Write:
      type: object
      required: [name, value, index, token, lease, fenced, verdict, highest_token, accepted, refused, cluster_id, term]
      properties:
        name: {$ref: '#/components/schemas/Name'}
        value: {$ref: '#/components/schemas/Value'}
        index: {$ref: '#/components/schemas/Index', description: Of the entry that wrote it.}
        token: {$ref: '#/components/schemas/Index', description: '0 if it had none.'}
        lease: {$ref: '#/components/schemas/NameOrNone'}
        fenced: {type: boolean, description: It came with a token.}
        verdict: {enum: [accepted]}
        highest_token: {$ref: '#/components/schemas/Register/properties/highest_token'}
        accepted: {$ref: '#/components/schemas/Count', description: 'Writes so far, this one among them.'}
        refused: {$ref: '#/components/schemas/Count'}
        cluster_id: {$ref: '#/components/schemas/ClusterID'}
        term: {$ref: '#/components/schemas/Index'}
    Register:
      type: object
      required: [name, value, highest_token, accepted, refused, writes]
      properties:
        name: {$ref: '#/components/schemas/Name'}
        value: {$ref: '#/components/schemas/Value'}
        highest_token: {$ref: '#/components/schemas/Index', description: 'That came with an accepted write, 0 if none had one.'}
        accepted: {$ref: '#/components/schemas/Count', description: Writes so far.}
        refused: {$ref: '#/components/schemas/Count', description: Writes so far.}
        writes: {type: array, maxItems: 16, items: {$ref: '#/components/schemas/RegisterWrite'}, description: 'The latest, oldest first.'}
        cluster_id: {$ref: '#/components/schemas/ClusterID'}
        term: {$ref: '#/components/schemas/Index', description: Of the state that was read.}
        index: {$ref: '#/components/schemas/Index', description: Of the state that was read.}
        stale: {$ref: '#/components/schemas/StaleRead/properties/stale'}
        applied_index: {$ref: '#/components/schemas/StaleRead/properties/applied_index'}
        leader: {$ref: '#/components/schemas/StaleRead/properties/leader'}
        last_contact_ms: {$ref: '#/components/schemas/StaleRead/properties/last_contact_ms'}
      dependentRequired: *staleTogether
    RegisterWrite:
      type: object
      required: [index, token, lease, verdict, at]
      properties:
        index: {$ref: '#/components/schemas/Index', description: Of its entry.}
        token: {$ref: '#/components/schemas/Index', description: 0 if it had none.}
        lease: {$ref: '#/components/schemas/NameOrNone'}
        verdict: {enum: [accepted, stale_token, not_live]}
        at: {$ref: '#/components/schemas/Time'}
    Event:
      type: object
      description: One thing that an entry of the log did. Which fields are there depends on `kind`.
      required: [index, term, at, kind, why]
      properties:
        index: {$ref: '#/components/schemas/Index', description: Of the entry; the `id` of the server-sent event.}
        term: {$ref: '#/components/schemas/Index'}
        at: {$ref: '#/components/schemas/Time'}
        kind:
          enum: [leader, granted, renewed, released, expired, reclaimed, revoked, queued, abandoned, cooling, reopened, written, refused]
          description: Also the `event` of the server-sent event.
        name: {$ref: '#/components/schemas/Name', description: Of a lease.}
        register: {$ref: '#/components/schemas/Name', description: Of a register.}
        node: {type: string, description: The id of the new leader.}
        holder: {$ref: '#/components/schemas/Holder'}
        request_id: {$ref: '#/components/schemas/RequestID'}
        token: {$ref: '#/components/schemas/Token'}
        place: {$ref: '#/components/schemas/Index', description: 'Of a waiter in the queue, the index of the entry that queued it.'}
        reason: {type: string, description: 'Of a revoke, or why a place was given up.'}
        by: {$ref: '#/components/schemas/By'}
        lock_delay_ms: {$ref: '#/components/schemas/LockDelay', description: For how long the lease now stays closed.}
        cause:
          enum: [held, cooling, not_holder, lease_lost, request_ended, stale_token, renewed, old_term, not_cooling, not_queued]
          description: >-
            Of a refusal: the code that its client was given. The last four are of what a leader proposes by itself, when the state has overtaken it.
        why: {type: string, description: 'In one sentence, for people.'}
        more:
          type: boolean
          description: >-
            The entry did more, and the next event has the same index. Who is cut off after such an event resumes from the index before it.
    Heartbeat:
      type: object
      required: [index, since, term, leader, node]
      properties:
        index: {$ref: '#/components/schemas/Index', description: Of the entry that the node has applied last.}
        since: {$ref: '#/components/schemas/Index', description: Where to resume after this. Behind `index` while the reader catches up.}
        term: {$ref: '#/components/schemas/Index'}
        leader: {oneOf: [{$ref: '#/components/schemas/Node'}, {type: 'null'}], description: Null while the node knows none.}
        node: {type: string, description: That sends this.}
        cluster_id: {type: string, description: Another one after a cluster was created anew; then read everything afresh. Absent until the node has a cluster.}
    LogLevelRequest:
      type: object
      additionalProperties: false
      required: [level, for_ms]
      properties:
        level: {enum: [trace, debug, info, warn, error]}
        for_ms: {type: integer, minimum: 1000, maximum: 86400000, description: After which the usual level comes back.}
    LogLevel:
      type: object
      required: [node, level, for_ms, then]
      properties:
        node: {type: string, description: The id of the node.}
        level: {$ref: '#/components/schemas/LogLevelRequest/properties/level'}
        for_ms: {$ref: '#/components/schemas/LogLevelRequest/properties/for_ms'}
        then: {$ref: '#/components/schemas/LogLevelRequest/properties/level', description: The usual level.}
    FaultRequest:
      type: object
      additionalProperties: false
      description: Which other fields a fault has depends on its kind.
      required: [fault, duration_ms]
      properties:
        fault:
          enum: [cut, jam, delay, loss, drop_reply, slow_fsync, disk_full, clock_rate, clock_stall, wall_shift, late_expiry, late_proposal]
          description: What goes wrong.
        duration_ms: {type: integer, minimum: 1, maximum: 600000, description: After which it heals by itself.}
        peers:
          type: array
          items: {type: string, pattern: '^[A-Za-z0-9._-]+$', minLength: 1, maxLength: 64}
          minItems: 1
          maxItems: 16
          uniqueItems: true
          description: Of links. The ids of the nodes at the other end, or `clients` for all who speak HTTP. Absent, all other nodes.
        direction: {enum: [out, in, both], description: 'Of links: what this node sends, what it receives, or both, the default.'}
        delay_ms: {type: integer, minimum: 1, maximum: 60000}
        jitter_ms: {type: integer, minimum: 1, maximum: 60000, description: 'Up to so much more, at random.'}
        percent: {type: integer, minimum: 1, maximum: 200, description: 'Of packets that are lost, 1 to 100, or of true time, 50 to 200.'}
        count: {type: integer, minimum: 1, maximum: 1000, description: Of answers that are dropped.}
        path: {type: string, minLength: 1, maxLength: 255, pattern: '^/[!-~]*$', description: 'Of the requests whose answers are dropped. Absent, any that writes.'}
        shift_ms: {type: integer, minimum: -86400000, maximum: 86400000, not: {const: 0}, description: How far the wall clock is ahead.}
      oneOf:
        - {properties: {fault: {const: cut}, delay_ms: false, jitter_ms: false, percent: false, count: false, path: false, shift_ms: false}}
        - {properties: {fault: {const: jam}, delay_ms: false, jitter_ms: false, percent: false, count: false, path: false, shift_ms: false}}
        - {required: [delay_ms], properties: {fault: {const: delay}, percent: false, count: false, path: false, shift_ms: false}}
        - {required: [percent], properties: {fault: {const: loss}, percent: {maximum: 100}, delay_ms: false, jitter_ms: false, count: false, path: false, shift_ms: false}}
        - {required: [count], properties: {fault: {const: drop_reply}, peers: false, direction: false, delay_ms: false, jitter_ms: false, percent: false, shift_ms: false}}
        - {required: [delay_ms], properties: {fault: {const: slow_fsync}, peers: false, direction: false, jitter_ms: false, percent: false, count: false, path: false, shift_ms: false}}
        - {properties: {fault: {const: disk_full}, peers: false, direction: false, delay_ms: false, jitter_ms: false, percent: false, count: false, path: false, shift_ms: false}}
        - {required: [percent], properties: {fault: {const: clock_rate}, percent: {minimum: 50}, peers: false, direction: false, delay_ms: false, jitter_ms: false, count: false, path: false, shift_ms: false}}
        - {properties: {fault: {const: clock_stall}, peers: false, direction: false, delay_ms: false, jitter_ms: false, percent: false, count: false, path: false, shift_ms: false}}
        - {required: [shift_ms], properties: {fault: {const: wall_shift}, peers: false, direction: false, delay_ms: false, jitter_ms: false, percent: false, count: false, path: false}}
        - {required: [delay_ms], properties: {fault: {const: late_proposal}, peers: false, direction: false, jitter_ms: false, percent: false, count: false, path: false, shift_ms: false}}
        - {properties: {fault: {const: late_expiry}, peers: false, direction: false, delay_ms: false, jitter_ms: false, percent: false, count: false, path: false, shift_ms: false}}
    Fault:
      type: object
      required: [id, remaining_ms, fault, duration_ms]
      properties:
        id: {type: string}
        remaining_ms: {$ref: '#/components/schemas/Millis', description: Until it heals by itself.}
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
    Faults:
      type: object
      required: [node, faults]
      properties:
        node: {type: string, description: The id of the node whose faults they are.}
        faults: {type: array, items: {$ref: '#/components/schemas/Fault'}}
        held_back: {type: integer, minimum: 1, description: "How many messages, of nodes and of clients, faults of links have held back since the node started. Absent while there are none."}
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
        - lab
      properties:
        id: {type: string}
        address: {type: string}
        role: {enum: [starting, follower, candidate, leader, stopped], description: A node is starting until it has formed or joined a cluster.}
        term: {$ref: '#/components/schemas/Index'}
        leader: {oneOf: [{$ref: '#/components/schemas/Node'}, {type: 'null'}], description: Null while none is known.}
        cluster_id: {$ref: '#/components/schemas/ClusterID'}
        life_id: {type: string, description: 'Shared by all nodes of a cluster. A restore keeps `cluster_id` and starts a new life. Absent until the node has a cluster.'}
        last_index: {$ref: '#/components/schemas/Index', description: Of its log.}
        commit_index: {$ref: '#/components/schemas/Index', description: Up to which it knows the log to be safe.}
        applied_index: {$ref: '#/components/schemas/Index', description: Up to which it has applied the log.}
        snapshot_index: {$ref: '#/components/schemas/Index', description: 'Of its latest snapshot, 0 if it has none.'}
        state_hash: {type: string, pattern: '^[0-9a-f]{16}$', description: Of the state at `applied_index`. Nodes that have applied the same have the same.}
        last_contact_ms: {$ref: '#/components/schemas/StaleRead/properties/last_contact_ms'}
        peers: {type: array, items: {$ref: '#/components/schemas/PeerStatus'}}
        leases: {$ref: '#/components/schemas/Count', description: That are not free.}
        waiters: {$ref: '#/components/schemas/Count', description: In all queues.}
        registers: {$ref: '#/components/schemas/Count'}
        version: {type: string}
        uptime_ms: {$ref: '#/components/schemas/Millis'}
        lab: {type: boolean, description: It was started for experiments with faults.}
        faults: {type: array, items: {$ref: '#/components/schemas/Fault'}, description: 'Of a lab, those that are on.'}
        waiting: {type: string, description: 'What a node that is starting waits for, in one sentence.'}
        keys: {type: string, description: 'The first 8 hexadecimal digits of the SHA-256 of its file of keys, which should be the same on every node.'}
        warning: {type: string, description: 'Who can reach this node and should not, in one sentence.'}
    PeerStatus:
      type: object
      required: [id, address, reachable, last_heard_ms]
      properties:
        id: {$ref: '#/components/schemas/Node/properties/id'}
        address: {$ref: '#/components/schemas/Node/properties/address'}
        reachable: {type: boolean}
        last_heard_ms: {type: [integer, 'null'], minimum: 0, description: 'How long ago it answered, null if never.'}
    Cluster:
      type: object
      required: [cluster_id, leader, voters, majority, members]
      properties:
        cluster_id: {$ref: '#/components/schemas/ClusterID'}
        leader: {oneOf: [{$ref: '#/components/schemas/Node'}, {type: 'null'}], description: Null while none is known.}
        voters: {$ref: '#/components/schemas/Count'}
        majority: {$ref: '#/components/schemas/Count', description: 'So many voters have to answer, or nothing is granted.'}
        members: {type: array, items: {$ref: '#/components/schemas/Member'}}
    Member:
      type: object
      description: An entry of the log has the first three fields only.
      required: [id, address, suffrage]
      properties:
        id: {$ref: '#/components/schemas/Node/properties/id'}
        address: {$ref: '#/components/schemas/Node/properties/address'}
        suffrage: {enum: [voter, nonvoter], description: Voters make up majorities.}
        reachable: {type: boolean, description: It answered the node that was asked just now.}
        last_heard_ms: {$ref: '#/components/schemas/Millis', description: 'How long ago it answered. Absent if never.'}
        behind: {$ref: '#/components/schemas/Index', description: 'How many committed entries it lacks. Only the leader knows, of those that answer.'}
        waiting: {type: string, description: Why it is no voter. Only the leader knows.}
    Log:
      type: object
      required: [first, last, entries]
      properties:
        first: {$ref: '#/components/schemas/Index', description: 'The first entry that the node has, 0 if none.'}
        last: {$ref: '#/components/schemas/Index', description: 'The last entry that the node has, 0 if none.'}
        entries: {type: array, items: {$ref: '#/components/schemas/LogEntry'}}
    LogEntry:
      type: object
      description: Which fields are there depends on `kind`.
      required: [index, term, at, kind]
      properties:
        index: {$ref: '#/components/schemas/Index'}
        term: {$ref: '#/components/schemas/Index'}
        at: {$ref: '#/components/schemas/Time', description: 'When the leader appended it. Empty for the first configuration.'}
        kind:
          enum: [lead, acquire, renew, renew-many, release, expire, reopen, abandon, revoke, write, noop, barrier, configuration]
          description: The command, or an entry of Raft's own.
        name: {$ref: '#/components/schemas/Name'}
        holder: {$ref: '#/components/schemas/Holder'}
        request_id: {$ref: '#/components/schemas/RequestID'}
        token: {$ref: '#/components/schemas/Token'}
        renewal: {$ref: '#/components/schemas/Index', description: 'Of an expire, the renewal whose deadline has passed.'}
        of_term: {$ref: '#/components/schemas/Index', description: 'Of an expire, the term whose clock ran out.'}
        ttl_ms: {$ref: '#/components/schemas/TTL'}
        wait_ms: {$ref: '#/components/schemas/Wait'}
        lock_delay_ms: {$ref: '#/components/schemas/LockDelay'}
        value: {$ref: '#/components/schemas/Value'}
        reclaim: {type: boolean}
        renewals: {type: array, items: {$ref: '#/components/schemas/Renewal'}, description: Of a renew-many.}
        place: {$ref: '#/components/schemas/Index', description: 'Of an abandon, the index of the entry that queued it.'}
        reason: {type: string, description: Of an abandon or a revoke.}
        by: {$ref: '#/components/schemas/By'}
        register: {$ref: '#/components/schemas/Name', description: Of a write.}
        lease: {$ref: '#/components/schemas/Name', description: Of a write.}
        node: {$ref: '#/components/schemas/Node', description: Of a lead.}
        cluster_id: {$ref: '#/components/schemas/ClusterID', description: Of a lead.}
        members: {type: array, items: {$ref: '#/components/schemas/Member'}, description: Of a configuration.}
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
      description: Every error (RFC 9457).
      required: [type, title, status, code, detail]
      properties:
        type: {type: string, const: 'about:blank'}
        title: {type: string}
        status: {type: integer, description: That of the answer.}
        code: {$ref: '#/components/schemas/Code'}
        detail: {type: string, description: 'Why, in terms of the log, and what to do. For people.'}
        field: {type: string, description: 'The field or parameter that is wrong; `body`, `query`, `path` or `scheme` if it is none of them.'}
        lease: {$ref: '#/components/schemas/Lease', description: As it stands now.}
        leader: {$ref: '#/components/schemas/Node'}
        retry_after_ms: {$ref: '#/components/schemas/Millis', description: When it is worth asking again.}
        request_id: {$ref: '#/components/schemas/RequestID', description: Of the acquire that was answered.}
        how: {$ref: '#/components/schemas/How', description: The grant ended.}
        by: {$ref: '#/components/schemas/By'}
        index: {$ref: '#/components/schemas/Index', description: 'Where the grant ended; of `compacted`, after which events are kept.'}
        token: {$ref: '#/components/schemas/Token', description: Of the grant that ended.}
        highest_token: {$ref: '#/components/schemas/Token', description: That the register has seen.}
    Compacted:
      $ref: '#/components/schemas/Problem'
      required: [index]
      properties: {status: {const: 410}, code: {enum: [compacted]}}
    Code:
      type: string
      description: What went wrong, for programs.
      oneOf:
        - {const: not_leader, description: Another node leads. Send the request there.}
        - {const: invalid_argument, description: Mend the field.}
        - {const: tls_required, description: The nodes speak TLS. Ask by https.}
        - {const: unauthenticated, description: Send a key that the node knows.}
        - {const: forbidden, description: 'The key may not do that, or a page of another origin asked.'}
        - {const: not_found, description: 'There is no such path, or no member with that id.'}
        - {const: method_not_allowed, description: The path has other methods.}
        - {const: request_timeout, description: The body took too long. Send it again.}
        - {const: held, description: Somebody holds the lease. Ask again later or wait.}
        - {const: cooling, description: A lock delay runs. Ask again later or wait.}
        - {const: wait_timeout, description: 'The wait is over, the place given up. Ask again.'}
        - {const: unsafe_change, description: The change of members could stop the cluster. Do what the detail says.}
        - {const: not_holder, description: The token is of another holder.}
        - {const: lease_lost, description: The grant is over. Stop what it protected.}
        - {const: request_ended, description: The grant of this request is over. Acquire with a new request_id.}
        - {const: compacted, description: The events are gone. List the leases and resume from there.}
        - {const: stale_token, description: The register refuses the token. Stop.}
        - {const: renewed, description: A later renew has been applied. Send this one again only if it is still wanted.}
        - {const: body_too_large, description: Send less.}
        - {const: other_cluster, description: The node is of another cluster than the request. Ask one of that cluster.}
        - {const: too_many_leases, description: The server is full. Ask again later.}
        - {const: too_many_waiters, description: The queue is full. Ask again later.}
        - {const: too_many_registers, description: Write to a register that exists.}
        - {const: quota_exceeded, description: The request would grow the state beyond its quota. Retry later.}
        - {const: internal, description: A bug or a failing disk. The log of the node says more.}
        - {const: no_leader, description: 'An election is under way, or the redirect led to a node that does not lead. Ask again.'}
        - {const: no_quorum, description: This node reaches no majority. Ask another.}
        - {const: transferring, description: Leadership is being handed over. Ask again.}
        - {const: not_ready, description: Send clients to another node.}
        - {const: outcome_unknown, description: It may have happened. Repeat it with the same request_id.}
