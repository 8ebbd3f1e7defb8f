properties:
  superlearner:
    type: object
    additionalProperties: false
    properties:
      nodes:
        type: integer
        minimum: 1
        description: Nodes of a local cluster when none are named.
      start-timeout:
        type: [number, string]
        exclusiveMinimum: 0
        description: Seconds until a local cluster must be ready.
      connect-timeout:
        type: [number, string]
        exclusiveMinimum: 0
        description: Seconds until a connection to a cluster must stand.
      call-timeout:
        type: [number, string]
        exclusiveMinimum: 0
        description: Seconds that a call waits for its answer when the caller says nothing else, as in OTP.
      move-timeout:
        type: [number, string]
        minimum: 0
        description: Seconds that a planned move may wait for the requests in flight before it is rolled back.
      lease:
        type: [number, string, "null"]
        minimum: 0.5
        description: Seconds that a node may answer without being heard of, 0.5 or more; then it stops its sandboxes by itself and is replaced. null = only a node whose end was seen is replaced.
      partition:
        enum: [quorum, availability]
        description: What happens without a majority of the known nodes. quorum = nothing is created, moved or started until it is back; availability = both sides of a cut go on, with two owners.
      message-limit:
        type: integer
        minimum: 65536
        description: Bytes that a message, a reply or an application may have; above it is refused before it is sent.
      request-ids:
        type: object
        additionalProperties: false
        properties:
          limit:
            type: integer
            minimum: 1
            description: How many requests with ids each sandbox remembers once they have had their effect; the oldest are forgotten first. Each checkpoint carries them, so choose it well above the number of calls that may come between a request and its repetition, and no higher.
          age:
            type: [number, string]
            exclusiveMinimum: 0
            description: Seconds for which they are remembered at most.
      labels:
        type: object
        additionalProperties:
          type: string
        description: What a node says of itself, for the node_selector of sandboxes; read on each worker.
      spares:
        type: integer
        minimum: 0
        description: >-
          How many OS processes stand by on a node at most, for the sandboxes that it may have to take over; they make
          that quicker, and take about 5 MB each.
      state-dir:
        type: [string, "null"]
        description: >-
          The state directory of a cluster whose scheduler is started with --preload superlearner.cluster.preload; the
          scheduler and all workers must see it. null = the control plane is installed by the first client.
      dashboard:
        type: [boolean, integer]
        minimum: 1
        maximum: 65535
        description: >-
          Whether a local cluster serves Dask's own dashboard, on loopback only (needs Bokeh). A number is its port; else
          each start chooses one.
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
            description: How many of the newest samples are kept for each node.
      events:
        type: object
        additionalProperties: false
        properties:
          limit:
            type: integer
            minimum: 1
            description: How many of the newest events are kept in the control plane's memory.
      health:
        type: object
        additionalProperties: false
        properties:
          processes:
            type: integer
            minimum: 1
            description: Processes in all sandboxes of a node above which it earns a warning.
          memory:
            type: integer
            minimum: 1
            description: Bytes used by a node and its sandboxes above which it earns a warning.
          machine-short:
            type: number
            exclusiveMinimum: 0
            maximum: 1
            description: Share of a machine's memory in use at which its nodes score 50; Dask's workers pause there.
          machine-full:
            type: number
            exclusiveMinimum: 0
            maximum: 1
            description: Share of a machine's memory in use above which its nodes are cause for alarm; Dask's workers are ended there.
          nearly:
            type: number
            exclusiveMinimum: 0
            exclusiveMaximum: 1
            description: Share of its memory limit above which a sandbox is cause for alarm.
          busy:
            type: number
            exclusiveMinimum: 0
            exclusiveMaximum: 1
            description: Share of the processors in use at which a node or a sandbox scores 50.
      alerts:
        type: object
        additionalProperties: false
        properties:
          interval:
            type: [number, string]
            exclusiveMinimum: 0
            description: Seconds between two judgements of everything; what happens is judged at once.
          resource-wait:
            type: [number, string]
            minimum: 0
            description: Seconds that a resource must be above its limit until that is cause for alarm.
          flapping-most:
            type: integer
            minimum: 1
            description: How often a node or a sandbox may fail within the window without being called flapping.
          flapping-window:
            type: [number, string]
            exclusiveMinimum: 0
            description: Seconds of that window.
          keep:
            type: integer
            minimum: 0
            description: How many alerts that are resolved are kept.
          webhook:
            type: [string, "null"]
            description: The URL to which each alert is posted as JSON when it fires, is acknowledged or ends; null for none.
