"""Runs an Envoy file with many features as it is, and after `--into`, and compares all that we can see of each call."""

import gzip
import hashlib
import json
import re
import sys
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor

import hosts
import table
from differences import values
from features import FEATURES
from rig import STATE, Rig, address, arguments, listener, rule_for, send, typed
from stage import Failure, until

LOG = {
    "call": "%REQ(X-CALL)%", "id": "%REQ(X-REQUEST-ID)%", "method": "%REQ(:METHOD)%", "path": "%REQ(:PATH)%",
    "status": "%RESPONSE_CODE%", "flags": "%RESPONSE_FLAGS%", "details": "%RESPONSE_CODE_DETAILS%",
    "host": "%UPSTREAM_HOST%", "cluster": "%UPSTREAM_CLUSTER%", "route": "%ROUTE_NAME%",
    "failure": "%UPSTREAM_TRANSPORT_FAILURE_REASON%", "client": "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%",
    "time": "%RESP(X-ENVOY-UPSTREAM-SERVICE-TIME)%", "trace": "%TRACE_ID%",
}

# The fields for which the line of Latchkey's last call speaks, if the log has one.
OF_CALL = ["host", "flags", "details", "failure", "time"]

# These depend on timing, also without Latchkey: when connections open and close, and how full buffers get.
VOLATILE_COUNTERS = re.compile(r"_cx_(?!connect_fail)|pending_total|flow_control|total_match_count|\.lb_recalc")


class Twins(Rig):
    def __init__(self, options):
        super().__init__(options)
        self.received = defaultdict(list)
        self.ports = {}
        self.own_listeners = {feature.name: self.reserve_port() for feature in FEATURES if feature.manager}
        (self.folder / "log-format").write_text(json.dumps(LOG) + "\n")
        self.start_server()

    def cluster(self, name, names_of_hosts):
        priorities = []
        for priority, names in enumerate(names_of_hosts.split("|")):
            endpoints = []
            for host in names.split():
                if host not in self.ports:
                    self.ports[host] = hosts.start(self, host, self.received)
                subset = {"filter_metadata": {"envoy.lb": {"host": host}}}
                endpoints.append({"endpoint": address(self.ports[host]), "metadata": subset})
            priorities.append({"priority": priority, "lb_endpoints": endpoints})
        return {"name": name, "load_assignment": {"cluster_name": name, "endpoints": priorities}}

    def write_both(self, file, features):
        """Returns the result of `--into`."""
        log = typed("log", "access_loggers.file.v3.FileAccessLog", path="access.log", log_format={"json_format": LOG})
        settings = {} if self.options.file == "simple" else {"access_log": [log]}
        listeners, virtual_hosts, clusters, rules = [], [], [self.cluster("collector", "gone")], {}
        for feature in features:
            name = feature.name
            path = f"/{feature.rule_name}/"
            chooses_cluster = feature.action.keys() & {"weighted_clusters", "cluster_header"}
            action = feature.action if chooses_cluster else {"cluster": name, **feature.action}
            route = {"name": name, "match": {"prefix": path}, "route": action, **feature.route}
            host = {"name": name, "domains": [f"{name}.localhost"], "routes": [route], **feature.virtual_host}
            if feature.manager:
                listeners.append(listener(name, self.own_listeners[name], [host], **settings | feature.manager))
            else:
                virtual_hosts.append(host)
            clusters.append(self.cluster(name, feature.hosts) | feature.cluster)
            if feature.second:
                clusters.append(self.cluster(f"{name}-2", feature.second))
            rules[path] = rule_for(feature.rule_name, path) | feature.rule
            if self.options.file == "simple":
                rules[path]["execute"] = {"direct": True, **rules[path].get("execute", {})}
        filters = [feature.filter for feature in features if feature.filter]
        self.write(file, [listener("edge", self.port, virtual_hosts, filters, **settings), *listeners], clusters)
        (self.folder / "rules.json").write_text(json.dumps({"state": STATE, "rules": list(rules.values())}))
        return self.into(file, "--config", "rules.json", *["--attached"] * (self.options.file == "attached"))

    def call(self, feature, number):
        key = feature.headers.get("idempotency-key", str(number))
        call = f"{feature.name}/{key or number}"
        headers = {"host": f"{feature.name}.localhost", "x-call": call, **feature.headers, "idempotency-key": key and call}
        headers = {name: value.format(n=number) for name, value in headers.items() if value}
        port = self.own_listeners.get(feature.name, self.port)
        response = send(port, "POST", f"/{feature.rule_name}/pay", headers, call.ljust(feature.body_bytes))
        # Another thread of Envoy ejects the host.
        ejects = "outlier_detection" in feature.cluster and not (self.has_latchkey and "ejection" in feature.rows)
        if ejects and response.start != "201":
            counter = f"cluster.{feature.name}.outlier_detection.ejections_enforced_total"
            until(f"{feature.name} has ejected its host", lambda: counter in self.statistics())
        return call, response

    def log(self):
        text = (self.folder / "access.log").read_text()
        return [json.loads(line) for line in text.split("\n")[:-1]]

    def play(self, file, features):
        """Returns the facts of each feature."""
        def calls(feature):
            return [self.call(feature, number) for number in range(len(feature.plain))]

        def is_idle():
            active = send(self.admin, "GET", r"/stats?filter=^http\.(edge|latchkey).*downstream_rq_active").body
            return not re.search(rb": [1-9]", active)

        self.received.clear()
        (self.folder / "access.log").write_text("")
        envoy = self.start_envoy(file, "--disable-hot-restart")
        with ThreadPoolExecutor(8) as pool:
            responses = list(pool.map(calls, features))
        until("all calls have ended", is_idle)
        counters = self.statistics()
        # Envoy flushes its log when it ends.
        envoy.terminate()
        envoy.wait()
        log = self.log()
        return [self.facts(feature, own, log, counters) for feature, own in zip(features, responses, strict=True)]

    def facts(self, feature, responses, log, counters):
        """Counts the values of each fact. Round robin starts at a random host, so the order of calls is no fact."""
        facts = defaultdict(Counter)
        for _, response in responses:
            note_message(facts, "client", response)
        for call in dict(responses):
            facts["service.runs"][len(self.received[call])] += 1
            for host, request in self.received[call]:
                facts["service.host"][host + request.header("x-user")] += 1
                note_message(facts, "service", request)
            note_log(facts, [line for line in log if line["call"] == call], self.received[call])
        for name, value in counters.items():
            is_own = re.match(rf"((cluster|vhost)\.)?{feature.name}(-2)?\.", name)
            if is_own and not VOLATILE_COUNTERS.search(name):
                facts[f"counter.{name}"]["count"] = value
        return {name: dict.fromkeys(seen, "some") if feature.is_random else dict(seen) for name, seen in facts.items()}


def note_message(facts, who, message):
    body = gzip.decompress(message.body) if message.header("content-encoding") == "gzip" else message.body
    facts[f"{who}.start"][message.start] += 1
    facts[f"{who}.body"][body if len(body) < 300 else hashlib.sha256(body).hexdigest()] += 1
    # Envoy closes the connection if it answers before it has the whole request.
    for name in dict(message.headers).keys() - {"connection"}:
        facts[f"{who}.header.{name}"][name == "traceparent" or ", ".join(values(message, name))] += 1


def note_log(facts, lines, received):
    """Joins the lines of a request by its id. A second line that looks like a payment would count twice."""
    served_by = "".join(host for host, _ in received[-1:])
    for line in (line for line in lines if line["method"] == "POST" or line["path"] or line["status"]):
        calls = [other for other in lines if other.get("latchkey_call") == line["id"]]
        joined = line | {name: call[name] for call in calls for name in OF_CALL}
        joined |= {
            "flags": joined["flags"].replace("URX,", ""),
            "retries_exhausted": "URX" in joined["flags"],
            "id": bool(line["id"]),
            "has_second_line": bool(calls),
            "time": joined["time"] not in (None, "-"),
            "host": f"{joined['host']} for {served_by}",
            "cluster": f"{line['cluster']} for {served_by}",
            "trace": any(f"-{line['trace']}-" in request.header("traceparent") for _, request in received),
        }
        for name, value in joined.items():
            facts[f"log.{name}"][value] += 1


def judge(feature, before, after, printed):
    problems = table.judge(before, after, feature.rows, printed)
    for side, facts, statuses in [("without", before, feature.plain), ("with", after, feature.guarded or feature.plain)]:
        seen = facts["client.start"]
        got = sorted(seen if feature.is_random else Counter(seen).elements())
        expected = sorted(map(str, set(statuses) if feature.is_random else statuses))
        if len(got) != len(expected) or not all(map(re.fullmatch, expected, got)):
            problems.append(f"{side} Latchkey, clients get {got}")
    if max(after["service.runs"]) > 1 and not feature.may_run_again:
        problems.append("a call has run twice")
    return problems


def main():
    parser = arguments(__doc__)
    parser.add_argument("--file", choices=["full", "simple", "attached"], default="full")
    options = parser.parse_args()
    features = [feature for feature in FEATURES if options.file in feature.files]
    features = [feature for feature in features if any(name in feature.name for name in options.names or [""])]
    problems, printed = {"the table": table.rows_without_case(FEATURES)}, {}
    with Twins(options) as twins:
        # A row must be printed because of this feature, and not because of another one in the file.
        for feature in (feature for feature in features if feature.rows or feature.refused):
            result = twins.write_both("alone.json", [feature])
            said = printed[feature.name] = result.stderr.decode()
            if result.returncode != bool(feature.refused) or feature.refused not in said:
                raise Failure(f"for {feature.name}, --into exits with {result.returncode}:\n{said}")
        features = [feature for feature in features if not feature.refused]
        result = twins.write_both("envoy.json", features)
        if result.returncode or (b"internal_listener" in result.stdout) != (options.file == "full"):
            raise Failure(f"--into fails, or chooses another mode:\n{result.stderr.decode()}")
        sides = [twins.play(file, features) for file in ("envoy.json", "guarded-envoy.json")]
        for feature, before, after in zip(features, *sides, strict=True):
            problems[feature.name] = judge(feature, before, after, printed.get(feature.name, result.stderr.decode()))
    return table.report(problems)


if __name__ == "__main__":
    sys.exit(main())
