properties:
  superlearner:
    type: object
    additionalProperties: false
    properties:
      nodes:
        type: integer
        minimum: 1
        description: Default number of nodes in a local cluster.
      start-method:
        enum: [auto, fork, spawn]
        description: How a local cluster and each node start their processes. fork is faster, and needs Linux; auto = fork on Linux, and spawn elsewhere.
      start-timeout:
        type: [number, string]
        exclusiveMinimum: 0
        description: Seconds to wait for a local cluster to become ready, or for superlearner to start on a Dask cluster, in addition to the wait for old leases.
      connect-timeout:
        type: [number, string]
        exclusiveMinimum: 0
        description: Seconds to wait for a connection to a cluster. While it has its default, connect() waits for a Dask scheduler as long as Dask does (distributed.comm.timeouts.connect).
      relay:
        enum: [auto, always, never]
        description: Whether the scheduler relays a client's calls to the workers; read on the client. auto = only if the client cannot connect to a worker directly.
      call-timeout:
        type: [number, string]
        exclusiveMinimum: 0
        description: Default number of seconds that a call waits for its reply, as in OTP.
      move-timeout:
        type: [number, string]
        minimum: 0
        description: Seconds that a migration or a reload may wait for in-flight requests before it is rolled back.
      lease:
        type: [number, string, "null"]
        minimum: 0.5
        description: Seconds that a node may keep serving without a heartbeat, 0.5 or more; after that it suspends its sandboxes and is replaced. null = a node is replaced only when its exit is observed.
      partition:
        enum: [quorum, availability]
        description: What happens during a partition. quorum = a node whose lease expires suspends its sandboxes, which prevents two owners, and nothing is created, migrated or started without a majority of the known nodes; availability = no majority is needed, and a node keeps serving after its lease expires, so a sandbox can have two owners.
      message-limit:
        type: integer
        minimum: 65536
        description: Maximum size in bytes of a client's message or of a reply; larger ones are rejected before they are sent. A value of up to 256 MiB also applies to applications, whose limit is otherwise 64 MiB.
      request-ids:
        type: object
        additionalProperties: false
        properties:
          limit:
            type: integer
            minimum: 1
            description: Number of replies that each sandbox stores with their request ids, for retries; the oldest are evicted first. Every checkpoint includes them, so set it well above the number of calls that can arrive between a request and its retry, but no higher.
          age:
            type: [number, string]
            exclusiveMinimum: 0
            description: Maximum number of seconds that such a reply is stored.
          reply-bytes:
            type: integer
            minimum: 0
            description: Maximum total size of the replies that each sandbox stores with these ids. Beyond it the oldest large replies are evicted, and retrying their requests raises ReplyEvicted. Actors also drop each reply once its caller has acknowledged it.
          digest-age:
            type: [number, string]
            exclusiveMinimum: 0
            description: Seconds of a sandbox's running time for which it remembers a request id that the caller has chosen, even without its reply.
          digest-limit:
            type: integer
            minimum: 1
            description: Maximum number of such ids in one sandbox, each of which takes about 45 bytes of memory. Beyond it, requests with new ids raise Overloaded.
      labels:
        type: object
        additionalProperties:
          type: string
        description: The labels of a node, matched by the node_selector of sandboxes; read on each worker.
      spares:
        type: integer
        minimum: 0
        description: >-
          Maximum number of spare OS processes on a node, for sandboxes that may fail over to it; they speed up
          failover and use about 5 MB each. With the start method spawn, each node keeps one unless this is 0.
      state-dir:
        type: [string, "null"]
        description: >-
          The state directory or s3:// URL of a cluster whose scheduler is started with --preload superlearner.cluster.preload; the
          scheduler and all workers must be able to access it. null = the control plane is installed by the first client.
      store-lease:
        type: [number, string]
        exclusiveMinimum: 0
        description: >-
          Seconds for which a scheduler owns its object store after each renewal, and at least three times the lease. A
          successor waits this long after a crash, and a longer outage of the store suspends all sandboxes.
      dashboard:
        type: [boolean, integer]
        minimum: 1
        maximum: 65535
        description: >-
          Whether a local cluster serves Dask's own dashboard, on loopback only (needs Bokeh). A number sets the
          port; otherwise each start picks one.
      notebook-output:
        type: boolean
        description: >-
          Whether a running notebook cell shows what is printed by the sandboxes that its kernel has created or called.
          A change takes effect immediately.
      script-output:
        type: boolean
        description: >-
          Whether a script's standard error shows what is printed by the sandboxes that it has declared.
      telemetry:
        type: object
        additionalProperties: false
        properties:
          interval:
            type: [number, string]
            minimum: 0.05
            description: Seconds between two samples of a node, 0.05 or more.
          samples:
            type: integer
            minimum: 1
            description: Number of recent samples kept for each node.
      events:
        type: object
        additionalProperties: false
        properties:
          limit:
            type: integer
            minimum: 1
            description: Number of recent events kept in the control plane's memory. As many routine records of each kind, such as checkpoints, are kept in addition.
      health:
        type: object
        additionalProperties: false
        properties:
          processes:
            type: integer
            minimum: 1
            description: Warning threshold for the total number of processes in a node's sandboxes.
          memory:
            type: [integer, "null"]
            minimum: 1
            description: Warning threshold for the memory used by a node and its sandboxes, in bytes. null = the fraction health.nearly of its memory limit, or else of its machine's memory.
          machine-short:
            type: number
            exclusiveMinimum: 0
            maximum: 1
            description: Fraction of a machine's memory in use at which its nodes score 50; Dask's workers pause at this level.
          machine-full:
            type: number
            exclusiveMinimum: 0
            maximum: 1
            description: Fraction of a machine's memory in use above which its nodes raise an alert; Dask's workers are terminated at this level.
          nearly:
            type: number
            exclusiveMinimum: 0
            exclusiveMaximum: 1
            description: Fraction of its memory limit above which a sandbox or a node raises an alert.
          busy:
            type: number
            exclusiveMinimum: 0
            exclusiveMaximum: 1
            description: CPU utilisation, as a fraction, at which a node or a sandbox scores 50.
      alerts:
        type: object
        additionalProperties: false
        properties:
          interval:
            type: [number, string]
            exclusiveMinimum: 0
            description: Seconds between full evaluations of the alert rules; events are evaluated immediately.
          resource-wait:
            type: [number, string]
            minimum: 0
            description: Seconds that a resource must stay above its limit before an alert fires.
          flapping-most:
            type: integer
            minimum: 1
            description: Number of times that a node or a sandbox may fail within flapping-window before it counts as flapping.
          flapping-window:
            type: [number, string]
            exclusiveMinimum: 0
            description: Length of the flapping window, in seconds.
          keep:
            type: integer
            minimum: 0
            description: Number of resolved alerts to keep.
          webhook:
            type: [string, "null"]
            description: The URL to which each alert is posted as JSON when it fires, is acknowledged or is resolved; null for none.
