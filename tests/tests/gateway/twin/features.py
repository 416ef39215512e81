"""The features of Envoy that the twins have. Each gets a virtual host, a route and a cluster with its name."""

from dataclasses import dataclass, field

from rig import SAFE_RETRIES, TYPES, http_options, typed


@dataclass
class Feature:
    name: str
    # The statuses that the calls get without Latchkey, in any order. Two Envoys that fail every call would look alike.
    plain: list
    # The same with Latchkey, if they differ.
    guarded: list | None = None
    # The rows of the table that this feature must show. No other row excuses it.
    rows: tuple = ()
    # A word of the reason, if `--into` refuses the feature.
    refused: str = ""
    # The files that have it: `full` has an access log, `simple` asks for direct mode, and `attached` for that mode.
    files: tuple = ("full",)
    # `|` begins the next priority. `hosts.py` explains the names.
    hosts: str = "a"
    # The hosts of a second cluster, `NAME-2`.
    second: str = ""
    # The headers of each call. `{n}` is its number.
    headers: dict = field(default_factory=dict)
    body_bytes: int = 0
    # Whether chance decides how many calls a host gets.
    is_random: bool = False
    # Whether the service says that it did nothing.
    may_run_again: bool = False
    action: dict = field(default_factory=dict)
    route: dict = field(default_factory=dict)
    virtual_host: dict = field(default_factory=dict)
    cluster: dict = field(default_factory=dict)
    filter: dict | None = None
    # With settings for the connection manager, the feature gets its own listener.
    manager: dict = field(default_factory=dict)
    rule: dict = field(default_factory=dict)

    @property
    def rule_name(self):
        """Most features share a rule, because each rule makes `--into` slower. Timeouts and retries can change it."""
        is_special = self.rule or "timeout" in self.action or self.headers.get("idempotency-key") == ""
        return self.name if is_special else "api"


DETACHED = ("full", "simple")
ALL = (*DETACHED, "attached")
OK = [201]
NO_KEY = {"idempotency-key": ""}
SAME_KEY = {"idempotency-key": "same"}

# With two equal choices, all of these calls make the same one in one of two billion runs.
MANY = OK * 32

SAFE = {"retry_policy": SAFE_RETRIES}
ON_5XX = {"retry_policy": {"retry_on": "5xx"}}
ONE_GONE = {"hosts": "a gone", "action": SAFE, "is_random": True, "rows": ("counters",)}
OTHER_HOST = {"retry_policy": SAFE_RETRIES | {
    "retry_host_predicate": [typed("previous_hosts", "retry.host.previous_hosts.v3.PreviousHostsPredicate")],
    "host_selection_retry_max_attempts": 1000,
}}
OTHER_PRIORITY = {"retry_policy": SAFE_RETRIES | {"retry_priority": typed(
    "previous_priorities", "retry.priority.previous_priorities.v3.PreviousPrioritiesConfig", update_frequency=1,
)}}
BY_USER = {"hash_policy": [{"header": {"header_name": "x-user"}}]}
RING = {"lb_policy": "RING_HASH"}
EJECTS = {
    "outlier_detection": {"consecutive_5xx": 1, "max_ejection_percent": 50, "base_ejection_time": "300s"},
    "common_lb_config": {"update_merge_window": "0s"},
}

# Only the first check counts, and its timeout is shorter than the filter's compilation.
CHECKS = {"health_checks": [{
    "timeout": "1.5s", "interval": "600s", "no_traffic_interval": "600s", "healthy_threshold": 2,
    "unhealthy_threshold": 3, "http_health_check": {"path": "/health"},
}]}

ALWAYS = {"default_value": {"numerator": 100}, "runtime_key": "always"}
RATE_LIMIT = "filters.http.local_ratelimit.v3.LocalRateLimit"
TWO_CALLS = {
    "@type": TYPES + RATE_LIMIT, "stat_prefix": "rate_limit", "filter_enabled": ALWAYS, "filter_enforced": ALWAYS,
    "token_bucket": {"max_tokens": 2, "fill_interval": "3600s"},
}
PROXY_PROTOCOL = {"transport_socket": typed(
    "proxy_protocol", "transport_sockets.proxy_protocol.v3.ProxyProtocolUpstreamTransport",
    transport_socket=typed("raw", "transport_sockets.raw_buffer.v3.RawBuffer"),
)}


def aggregate(name):
    kind = typed("envoy.clusters.aggregate", "clusters.aggregate.v3.ClusterConfig", clusters=[f"{name}-2"])
    return {"lb_policy": "CLUSTER_PROVIDED", "cluster_type": kind}


CHOICE_OF_HOSTS = [
    Feature("canary", MANY, second="b", is_random=True, action={"weighted_clusters": {"clusters": [
        {"name": "canary", "weight": 1}, {"name": "canary-2", "weight": 1},
    ]}}),
    Feature("weights_by_header", OK * 6, second="b", headers={"x-user": "{n}"}, action={"weighted_clusters": {
        "clusters": [{"name": "weights_by_header", "weight": 2}, {"name": "weights_by_header-2", "weight": 1}],
        "header_name": "x-user",
    }}),
    Feature("header_hash", OK * 8, hosts="a b", action=BY_USER, cluster=RING, headers={"x-user": "{n}"}),
    Feature("cookie_hash", MANY, rows=("cookies",), hosts="a b", cluster=RING, is_random=True,
            action={"hash_policy": [{"cookie": {"name": "host", "ttl": "600s"}}]}),
    Feature("subsets", OK * 2, hosts="a b", cluster={"lb_subset_config": {"subset_selectors": [{"keys": ["host"]}]}},
            action={"metadata_match": {"filter_metadata": {"envoy.lb": {"host": "b"}}}}),
    Feature("health_checks", OK * 4, files=ALL, hosts="a sick", cluster=CHECKS),
    Feature("failover", OK * 4, files=ALL, hosts="sick | a", cluster=CHECKS),
    Feature("aggregate", OK * 4, rows=("counters",), hosts="", second="a gone", cluster=aggregate("aggregate"),
            action=SAFE, is_random=True),
    Feature("ejection", [500] + OK * 5, files=("full", "attached"), hosts="a broken", cluster=EJECTS),
    Feature("slow_success", [504], OK, ("timeout", "ejection"), cluster=EJECTS | {"outlier_detection": {"consecutive_5xx": 1, "max_ejection_percent": 100}},
            action={"timeout": "2s"}, headers={"x-seconds": "6"}),
    Feature("frozen_host", [504] + OK * 3, [504, 504, 201, 201], ("timeout", "ejection"), hosts="a frozen",
            cluster=EJECTS, action={"timeout": "5s"}, rule={"execute": {"timeout_ms": 5000, "listen_ms": 1000}}),
]

RETRIES = [
    Feature("unsent", OK * 6, files=DETACHED, **ONE_GONE),
    Feature("unsent_large", OK * 2, files=DETACHED, **ONE_GONE, body_bytes=900_000),
    Feature("unsent_attached", OK * 2, [201, 503], ("attached",), files=("attached",), hosts="a gone", action=SAFE),
    Feature("goaway", OK * 4, rows=("counters",), files=("full",), hosts="goaway", action=SAFE,
            cluster=http_options(explicit_http_config={"http2_protocol_options": {}})),
    Feature("all_gone", [503] * 2, rows=("messages", "counters"), files=DETACHED, hosts="gone", action=SAFE,
            headers=SAME_KEY, is_random=True),
    Feature("no_key", OK * 6, files=ALL, hosts="a gone", action=SAFE, headers=NO_KEY, is_random=True,
            rule={"unkeyed_retries": "keep"}),
    Feature("no_key_5xx", OK, [503], ("retries",), action=ON_5XX, headers=NO_KEY | {"x-first-status": "503"}),
    Feature("on_503", OK, [503], ("retries",), files=ALL, action=ON_5XX, headers={"x-first-status": "503"}),
    Feature("other_priority", OK, [503], ("repeats",), files=DETACHED, hosts="gone | a", action=OTHER_PRIORITY),
    Feature("hash_to_gone", MANY, [201, 503], ("hashing",), hosts="a gone", action=BY_USER | OTHER_HOST, cluster=RING,
            headers={"x-user": "{n}"}, is_random=True),
    Feature("attempt_counts", OK * 2, **ONE_GONE,
            virtual_host={"include_request_attempt_count": True, "include_attempt_count_in_response": True}),
]

# The second call would get 409 if the key were stuck.
UNSENT = {"rows": ("messages",), "files": ALL, "headers": SAME_KEY}
FAILURES = [
    Feature("error_500", [500, 201], [500, 409], ("held",), files=ALL, headers=SAME_KEY | {"x-first-status": "500"}),
    Feature("shedding", [503, 201], [503, 409], ("shedding",), files=ALL, headers=SAME_KEY | {"x-first-status": "503"}),
    Feature("not_done", [503, 201], files=ALL, headers=SAME_KEY | {"x-first-status": "503"},
            rule={"outcomes": {"not_done": [503]}}, may_run_again=True),
    Feature("crash", [503], [502], ("messages",), files=ALL, headers={"x-crash": "yes"}),
    Feature("overflow", [503] * 2, **UNSENT, action=SAFE,
            cluster={"circuit_breakers": {"thresholds": [{"max_pending_requests": 0}]}}),
    Feature("high_priority", OK, action={"priority": "HIGH"},
            cluster={"circuit_breakers": {"thresholds": [{"max_pending_requests": 0}]}}),
    Feature("no_hosts", [503] * 2, **UNSENT, hosts=""),
    Feature("panic", [503] * 2, **UNSENT, hosts="sick",
            cluster=CHECKS | {"common_lb_config": {"zone_aware_lb_config": {"fail_traffic_on_panic": True}}}),
    Feature("dropped", [503] * 2, **UNSENT, cluster={"load_assignment": {"cluster_name": "dropped", "policy": {
        "drop_overloads": [{"category": "overload", "drop_percentage": {"numerator": 100}}],
    }}}),
    Feature("no_cluster", [404] * 2, files=("full", "attached"), headers=SAME_KEY,
            action={"cluster_header": "x-cluster", "cluster_not_found_response_code": "NOT_FOUND"}),
    Feature("throttled", [429] * 7, headers=SAME_KEY | {"x-status": "429"}, may_run_again=True),
    Feature("rate_limit", [201, 201, 429], files=ALL, filter=typed("limit", RATE_LIMIT, stat_prefix="unused"),
            route={"typed_per_filter_config": {"limit": TWO_CALLS}}),
]

SLOW = {"x-seconds": "6"}
TIMEOUTS = [
    Feature("long_timeout", OK, action={"timeout": "120s"}),
    Feature("short_timeout", [504], OK, ("timeout",), action={"timeout": "2s"}, headers=SLOW),
    Feature("no_timeout", OK, [504], ("timeout",), files=DETACHED, action={"timeout": "0s"}, headers=SLOW,
            rule={"execute": {"timeout_ms": 2000}}),
    Feature("per_try_timeout", [504], OK, ("timeout",), files=DETACHED, headers=SLOW,
            action={"retry_policy": {"per_try_timeout": "2s"}}),
    Feature("per_try_attached", [504], OK, ("attached",), files=("attached",), headers=SLOW,
            action={"retry_policy": {"per_try_timeout": "2s"}}),
    Feature("idle_timeout", [504], OK, ("timeout",), action={"idle_timeout": "2s"}, headers=SLOW),
    Feature("stream_duration", [504], OK, ("timeout",), headers=SLOW,
            action={"max_stream_duration": {"max_stream_duration": "2s"}}),
    # Envoy ends the call with 408 or with 504.
    Feature("cluster_duration", [504], ["502|504"], ("messages",), files=DETACHED, hosts="frozen",
            cluster=http_options(common_http_protocol_options={"max_stream_duration": "2s"})),
]

BODIES = [
    Feature("large_request", OK, [413], ("bodies",), files=ALL, body_bytes=1_500_000),
    Feature("small_retry_buffer", OK, files=ALL, body_bytes=500_000, route={"per_request_buffer_limit_bytes": 1000}),
    Feature("small_body_buffer", OK, files=ALL, body_bytes=500_000, route={"request_body_buffer_limit": 1000}),
    Feature("small_cluster_buffer", OK, files=ALL, body_bytes=500_000, headers={"x-bytes": "500000"},
            cluster={"per_connection_buffer_limit_bytes": 32768}),
    Feature("large_response", OK, [502], ("bodies",), files=DETACHED, headers={"x-bytes": "40000000"}),
    Feature("large_attached", OK, files=("attached",), headers={"x-bytes": "40000000"}),
    Feature("envoys_gzip", OK, headers={"accept-encoding": "gzip", "x-bytes": "50000"}, filter=typed(
        "gzip", "filters.http.compressor.v3.Compressor",
        compressor_library=typed("gzip", "compression.gzip.compressor.v3.Gzip"),
        response_direction_config={"common_config": {"min_content_length": 40_000}},
    )),
    Feature("services_gzip", OK, rows=("messages",), files=ALL, headers={"accept-encoding": "gzip", "x-compress": "1"}),
]

OTHERS = [
    Feature("ordinary", OK * 2, files=ALL),
    Feature("counters", [402, 402], files=("full", "attached"), headers={"x-first-status": "402"},
            route={"stat_prefix": "payments"}, virtual_host={"virtual_clusters": [
                {"name": "payments", "headers": [{"name": ":method", "string_match": {"exact": "POST"}}]},
            ]}),
    Feature("log", OK, rows=("log-line",)),
    Feature("log_format_in_file", OK, rows=("log-gaps",), manager={"access_log": [typed(
        "log", "access_loggers.file.v3.FileAccessLog", path="access.log",
        log_format={"text_format_source": {"filename": "log-format"}},
    )]}),
    Feature("traces", OK, rows=("traces",), manager={"tracing": {"provider": {"name": "tracer", "typed_config": {
        "@type": "type.googleapis.com/envoy.config.trace.v3.OpenTelemetryConfig",
        "grpc_service": {"envoy_grpc": {"cluster_name": "collector"}},
    }}}}),
    # The feature `cookie_hash` would spread these calls over many connections of the same listener.
    Feature("own_connections", MANY, rows=("connections",), headers={"x-note-connection": "yes"}, manager={"generate_request_id": True},
            cluster={"connection_pool_per_downstream_connection": True}),
    Feature("single_use", OK * 3, files=ALL, headers={"x-note-connection": "yes"},
            cluster=http_options(common_http_protocol_options={"max_requests_per_connection": 1})),
    Feature("mirror", OK, refused="mirrors", second="b", action={"request_mirror_policies": [{"cluster": "mirror-2"}]}),
    Feature("sessions", OK, refused="sticky", filter=typed("sticky", "filters.http.stateful_session.v3.StatefulSession")),
    Feature("proxy_protocol", OK, refused="PROXY", cluster=PROXY_PROTOCOL),
    Feature("redirects", OK, refused="redirects", action={"internal_redirect_policy": {"max_internal_redirects": 1}}),
]

FEATURES = CHOICE_OF_HOSTS + RETRIES + FAILURES + TIMEOUTS + BODIES + OTHERS
