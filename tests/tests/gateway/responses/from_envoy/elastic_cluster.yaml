- name: elastic
  type: EDS
  eds_cluster_config:
    eds_config: { resource_api_version: V3, path_config_source: { path: "HOSTS" } }
