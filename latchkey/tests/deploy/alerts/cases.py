"""Which alerts fire for which fault. The scenes come from record.py."""

from dataclasses import dataclass, field


@dataclass
class Case:
    # The phases between a healthy time and the repair: a scene and its minutes. Each minute plays
    # the scene once. `a, b` takes turns. `a + b` is two servers and two gateways. `-` is no target.
    fault: list
    # These must fire: after how many minutes of the fault at most, and for how many after the repair.
    fires: dict = field(default_factory=dict)
    # These may fire. No other alert may.
    also: str = ""
    healthy: str = "healthy"
    # These must also stay if the last phase takes three more days.
    weekend: str = ""
    # The fault takes days, so the case runs in coarse steps, and with only these alerts.
    slow: str = ""
    # The fault's first scene gives exactly one of each of these alerts, and its description has this text.
    says: dict = field(default_factory=dict)
    # The alerts in `says` fire once for each of these values of their label `rule` instead.
    rules: tuple = ()
    # For these alerts of `fires`, this minute of the fault counts as the repair.
    until: dict = field(default_factory=dict)


def rarely(scene, idle="idle", minutes=30):
    return ", ".join([scene] + [idle] * (minutes - 1))


DAY = 24 * 60
TWO = "healthy + healthy"
# The minutes count from the finding. tests/simulation/monitoring judges how soon the status has a finding.
ACT = {"MustAct": (2, 1)}
LOST = {**ACT, "ProtectionLost": (20, 20)}
REJECTED = {"StateFailures": (5, 3), "AllClaimsFail": (15, 2)}
DOWN = "StateFailures AllClaimsFail GatewayCutOff ServersAbsent"
STORE_DOWN = {**ACT, **REJECTED, "StoreDown": (2, 1)}
FAILING = "BatchesUnavailable GatewayCutOff"
FULL = {"StoreUnwritable": (2, 1), "StoreNearlyFull": (16, 1)}
LOSS = {**ACT, "StoreLostData": (1, 1)}
NEAR, IMMINENT = {"ExpiryNear": (6, 16)}, {"ExpiryNear": (6, 16), "ExpiryImminent": (6, 16)}
# Envoy accepts an update in the first minute, and in that of the repair.
LISTENER = rarely("listener_updated", "listener", DAY)


def failover(store):
    return Case([(f"{store}_fails_over", 1), (f"{store}_failed_over", 10)], LOSS)


CASES = {
    "a rule stops matching": Case([("path_changed", 100)], LOST, weekend="ProtectionLost"),
    "one of several rules stops matching": Case([("one_path_changed", 60)], LOST, weekend="ProtectionLost"),
    "a rule stops matching, and then requests stop": Case([("path_changed", 30), ("idle", 70)], LOST, until={"MustAct": 30}),
    "a small rule stops matching": Case(
        [("refunds_path_changed", 100)], {**ACT, "RuleUnused": (36, 2)}, healthy="refunds", weekend="RuleUnused"),
    "the keys of a small rule stop coming": Case(
        [("refunds_keys_missing", 50)], {**ACT, "RuleUnused": (36, 2)}, healthy="refunds"),
    "keys stop coming": Case([("keys_missing", 100)], LOST),
    "requests bypass": Case(
        [("client_missing", 30), ("idle", 60)], {**ACT, "RequestsBypassed": (17, 11)}, until={"MustAct": 30}),
    "requests pass while the server is down": Case(
        [("server_down_passing", 60)], {"RequestsBypassed": (17, 11)}, DOWN),
    "one gateway of four lacks the filter": Case(
        [(f"{TWO} + healthy + no_filter/gateway", 60)], {"FilterMissing": (6, 1)},
        healthy=f"{TWO} + healthy + healthy/gateway", weekend="FilterMissing"),
    "no gateway has the filter": Case(
        [("no_filter", 60)],
        {**ACT, "FilterMissing": (6, 1), "GatewaysSilent": (4, 1), "GatewayMetricsAbsent": (6, 1)}, "GatewaysFewer"),
    # A claim can still fit, and its outcome not. That key then needs a decision.
    "the disk is full": Case(
        [("disk_full", 30)], {**ACT, **REJECTED, **FULL, "BatchesUnavailable": (12, 6)}, "GatewayCutOff KeysHeld",
        weekend="AllClaimsFail StoreUnwritable"),
    "the disk is full, with two payments an hour": Case(
        [(rarely("disk_full_one_payment", "disk_full_idle"), 100)], {**ACT, **FULL, "AllClaimsFail": (35, 2)},
        "BatchesUnavailable", healthy=rarely("one_payment")),
    "the disk is full, without requests": Case([("disk_full_idle", 20)], {**ACT, **FULL}, healthy="idle"),
    "the disk is full, and most small writes still fit": Case(
        [(rarely("disk_full_idle", "disk_full_gap", 20), 60)], FULL, healthy="idle"),
    "writes fail, without requests": Case([("writes_fail_idle", 10)], {**ACT, "StoreUnwritable": (2, 1)}, healthy="idle"),
    "the memory of Redis is full, without requests": Case([("memory_full_idle", 20)], {**ACT, **FULL}, healthy="idle"),
    "the disk of Redis is full": Case([("redis_disk_full", 20)], STORE_DOWN, FAILING),
    "the disk is nearly full": Case([("disk_nearly_full", 20)], {"StoreNearlyFull": (16, 1)}, healthy="idle"),
    # 2 MiB a minute fill half of this disk in 21 hours, and 90% in 38.
    "the disk fills": Case(
        [("small_disk", DAY), ("small_disk_fills", 30 * 60)], {"StoreNearlyFull": (DAY + 22 * 60, None)},
        healthy="small_disk", slow="StoreNearlyFull"),
    "the store is down": Case([("store_down", 60)], STORE_DOWN, FAILING),
    "the store hangs": Case([("store_hangs", 20)], STORE_DOWN, FAILING),
    "the store is a replica": Case([("store_is_replica", 20)], STORE_DOWN, FAILING),
    "one server cannot write to the store": Case(
        [("healthy + writes_fail_idle/server", 20)], {**ACT, "ServerNotReady": (6, 1)}, healthy="healthy + idle/server"),
    "one server cannot reach the store": Case(
        [("healthy + store_down/server", 60)], {**ACT, "ServerNotReady": (6, 1)}, "BatchesUnavailable",
        healthy="healthy + healthy/server"),
    # MustAct is silent, because no server exports its gauge.
    "all servers are down": Case(
        [("server_down", 60)], {**REJECTED, "ServersAbsent": (3, 1), "GatewayCutOff": (10, 6)}, weekend="ServersAbsent"),
    "one of two servers is down": Case(
        [("healthy", 60)], {"ServerLost": (11, 1)}, healthy="healthy + healthy/server", weekend="ServerLost"),
    "one of two gateways is down": Case(
        [("healthy", 60)], {"GatewaysFewer": (11, 1)}, healthy="two_gateways", weekend="GatewaysFewer"),
    "a gateway dies while a payment runs": Case(
        [("gateway_died", 20)], {**ACT, "GatewaysFewer": (11, 1), "KeysHeld": (6, 1)}, healthy="two_gateways"),
    "gateways are not scraped": Case(
        [("healthy/server", 60)], {"GatewayMetricsAbsent": (6, 1)}, weekend="GatewayMetricsAbsent"),
    "the store's clock jumps": Case(
        [("clock_jump", 1), ("healthy", 60)], {"StoreClockJumped": (2, None)}, weekend="StoreClockJumped"),
    "the store's clock jumps back": Case([("clock_jump_back", 1), ("healthy", 5)], {"StoreClockJumped": (2, None)}),
    "keys are held while the servers are down": Case(
        [("keys_held", 20), ("idle/gateway", 30), ("keys_held", 20)], {"MustAct": (2, None), "KeysHeld": (6, 1)},
        "ServersAbsent", until={"MustAct": 20}),
    "the store is replaced": Case([("store_replaced", 30)], LOSS),
    "the store loses the record of a running request": Case(
        [("record_lost", 1), ("store_replaced", 20)], {**LOSS, "RecordsRestored": (1, 10)}),
    "Postgres fails over": failover("postgres"),
    "Sentinel fails over": failover("sentinel"),
    "Redis Cluster fails over": failover("cluster"),
    "a proxy switches to another store": failover("proxy"),
    "a record is unreadable": Case(
        [("unreadable", 1), ("healthy", 20)], {"RecordsUnreadable": (6, None)}, weekend="RecordsUnreadable"),
    "a stored response is changed": Case([("forged", 1), ("healthy", 60)], {"ResponseForged": (1, None)}),
    "a server has many connections": Case([("many_connections", 20)], {"ConnectionsNearLimit": (11, 1)}),
    "the server stalls in each minute": Case([("unstored", 20)], {"AnswersUnstored": (11, 6)}),
    "the token is wrong": Case(
        [("wrong_token", 60)], {**ACT, **REJECTED, "BatchesRefused": (12, 6), "GatewaysSilent": (4, 1)},
        "GatewayCutOff GatewaysFewer"),
    "the service fails": Case(
        [("service_fails", 30)], {**ACT, "ManyKeysHeld": (3, 16), "KeysHeld": (6, 1)},
        says={"KeysHeld": "are payments (15), refunds (5). Their"}, rules=("payments", "refunds")),
    "questions get no valid answer": Case(
        [("questions_unanswered", 20)], {**ACT, "QuestionsUnanswered": (1, 1)}, healthy="asking",
        says={"QuestionsUnanswered": "of the rule asking has"}),
    "a key is out of attempts": Case(
        [("out_of_attempts", 20)], {**ACT, "KeysOutOfAttempts": (6, 1)}, weekend="KeysOutOfAttempts"),
    "a held key expires": Case(
        [("held_key_expires", 1), ("healthy", 20)], {"ExpiredUnresolved": (6, None)}, weekend="ExpiredUnresolved"),
    "an event is refused": Case(
        [("event_refused", 20)], {**ACT, "EventsRefused": (1, None)}, weekend="EventsRefused",
        says={"EventsRefused": "are events ("}),
    "retries are over budget": Case([("over_budget", 30)], {**ACT, "RetriesOverBudget": (19, 5)}),
    "retries are over budget for a short time": Case([("over_budget", 5)], ACT),
    # Gateways that differ become a finding after 15 minutes, which is longer than the recorder waits.
    "a gateway has another secret": Case([("secret_changed", 30)], {"RuleChanged": (16, 6)}, healthy="two_gateways"),
    "a gateway is at its limit": Case([("overloaded", 20)], {"GatewayOverloaded": (6, 6)}, healthy="two_gateways"),
    "a listener is invalid": Case(
        [("listener_rejected", 1), ("listener", 100)], {"ListenerRejected": (1, 1)}, healthy=LISTENER),
    "a listener is invalid, and is corrected at once": Case(
        [("listener_rejected", 1), ("listener", 1)], {"ListenerRejected": (1, 10)}, healthy=LISTENER),
    "a listener is invalid, right after an update": Case(
        [("listener_updated", 1), ("listener_unreadable", 1), ("listener", 20), ("listener/server", 3), ("listener", 20)],
        {"ListenerRejected": (2, 1)}, healthy=LISTENER),
    "Envoy starts with an invalid listener": Case(
        [("-", 1), ("listener_rejected_at_start", 1), ("no_listener", 30)],
        {"MustAct": (4, 1), "ListenerRejected": (2, 1), "FilterMissing": (7, 1)},
        "GatewayMetricsAbsent GatewaysFewer GatewaysSilent", healthy=LISTENER),
    "the certificate has 10 days left": Case(
        [("certificate_10_days", 10)], NEAR, healthy="tls", says={"ExpiryNear": "`tls_cert_file` of job-0 expires in 9d"}),
    # It expires on the first day of the weekend.
    "the certificate has a day left": Case(
        [("certificate_1_day", 10)], IMMINENT, healthy="tls", weekend="ExpiryNear ExpiryImminent"),
    "a gateway's token has expired": Case(
        [("token_expired", 10)], IMMINENT, healthy="tls", says={"ExpiryImminent": "`line 2` of job-0 has expired"}),
    "an admin token has a day left": Case([("admin_token_1_day", 10)], NEAR, healthy="tls"),
    "a gateway's certificate has 10 days left": Case([("gateway_certificate_10_days", 10)], NEAR, healthy="tls"),
    "a gateway's certificate expires": Case(
        [("gateway_certificate_1_day", 10), ("gateway_certificate_expired", 10)], IMMINENT, healthy="tls",
        weekend="ExpiryImminent"),
    "requests run twice": Case([("duplicate", 10)], {**ACT, "SuspectedDuplicates": (2, 31)}),
    "clients reuse keys": Case([("keys_reused", 10)], {**ACT, "MismatchesJumped": (4, 10)}),
    "clients retry too early": Case([("early_retries", 60)], {"ConflictRateHigh": (26, 15)}),
    # No alert may fire for these.
    "a wave of requests without keys": Case([("many_logins", 90)]),
    "a night without payments": Case([("night", 100)]),
    "a small rule pauses": Case([("refunds_pause", 45)], healthy="refunds"),
    "a small rule pauses during a wave of logins": Case([("refunds_pause_many_logins", 60)], healthy="refunds"),
    "a small rule pauses each day while logins rise a little": Case(
        [("refunds_pause_one_more_login", 150)], healthy=", ".join(["refunds_pause"] * 200 + ["refunds"] * (DAY - 200)),
        slow="RuleUnused"),
    "a new store fills 60% of its disk on its first day": Case(
        [("small_disk_fills", DAY + 60), ("small_disk", 2 * DAY)], healthy="-", slow="StoreNearlyFull"),
    "gateways have certificates for one day": Case(
        [("gateway_certificate_1_day", 10)], healthy="gateway_certificate_1_day"),
    "the client hangs up": Case([("client_hangs_up", 20)]),
    "the configuration is replaced while a payment runs": Case([("listener_updated", 20)], healthy=LISTENER),
    "an operator releases 10 keys, and they run again": Case([("released", 1), ("healthy", 10)]),
    "the store crashes, and starts with its data": Case([("store_crashes", 1)]),
    "a short peak, a short stall, and a short change of secrets": Case(
        [("overloaded", 1), ("unstored", 1), ("secret_changed", 5)], healthy="two_gateways"),
    "a rollout": Case(
        [(f"{TWO} + healthy", 15), ("- + healthy + healthy", 5), ("healthy + - + healthy", 5)], healthy=TWO),
    "a restart of everything": Case([("-", 1)]),
    "a restart of the server": Case([("server_down", 1)]),
    "a restart of the server while requests pass": Case([("server_down_passing", 1)]),
    "a restart that meets the only payment": Case(
        [("server_down_one_payment", 1), ("idle", 60)], healthy=rarely("one_payment")),
}
