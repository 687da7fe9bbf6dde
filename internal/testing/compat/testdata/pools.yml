# A pool that creates no machine. Without a pool, a node omits their metrics.
pools:
  unused: {trust: [repository], repos: [unbuilt/*], size: {cpu: 1, memory: 1Gi}, max: 1, create: "true", list: "true", destroy: "true"}
