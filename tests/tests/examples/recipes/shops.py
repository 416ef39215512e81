"""Starts a real program, and judges its recipe by the charges at a bank. Usage: shops.py RECIPE INTERPRETER [--slow]

The program's payment hook calls BANK_URL with the card's name, and waits there while the bank's gate is closed.
With --slow, the test also waits for what takes minutes: the end of a crashed session's lock, and of a key.
"""

import json
import os
import sys
import time

import customers
import providers
from stage import HERE, RECIPES, Call, GatedServer, Stage, expect, until


class OscarStage(Stage):
    def arrivals(self):
        """Without Latchkey, a second request passes Oscar's checks, and then waits for the basket's row."""
        import psycopg

        with psycopg.connect() as database:
            return super().arrivals() + database.execute("SELECT FROM pg_locks WHERE NOT granted").rowcount


IS_SLOW = "--slow" in sys.argv
SESSION_LOCK_S = 300
RACES = [customers.WebhookFirst, customers.ReturnPageFirst] if IS_SLOW else [customers.WebhookFirst]

# The program, its stage, its customers, and the checks that only this recipe needs.
PROGRAMS = {
    "django-oscar": ("oscar_shop.py", OscarStage, [customers.Oscar], []),
    "Equal requests without a key": ("stripe_api.py", Stage, [customers.WithoutKey], providers.EQUAL_REQUESTS),
    "Vendure": ("vendure_shop.cjs", Stage, [customers.Vendure, customers.VendureWithToken], []),
    "Stripe": ("stripe_api.py", Stage, [customers.Stripe, customers.StripeCharges], providers.STRIPE),
    "pretix": ("pretix_api.py", Stage, [customers.Pretix], providers.PRETIX),
    "A webhook races the return page": ("oscar_shop.py", Stage, RACES, []),
}


def two_tabs(stage, customer):
    return stage.overlap(customer.open_tab(), customer.open_tab())


def double_click(stage, customer, card="good"):
    pay = customer.open_tab(card)
    return stage.overlap(pay, pay)


def lost_response(stage, customer):
    """The customer tries again while the payment runs, and once more after its end."""
    pay = customer.open_tab()
    with stage.server.closed():
        stage.arrive(pay).connection.close()
        retry = stage.arrive(pay)
    response = retry.response()
    pay().response()
    return [response]


def decline_and_good_card(_, customer):
    return [customer.open_tab(card)().response() for card in ("declined", "good")]


def second_purchase(_, customer):
    first = customer.open_tab()().response()
    customer.remember(first)
    customer.fill_cart()
    return [first, customer.open_tab()().response()]


def failure_after_the_charge(stage, customer):
    return double_click(stage, customer, "crash")


def double_click_in_a_browser(stage, customer):
    """`mod.rs` drives the browser. It clicks again when `paying` responds, and closes our input when it is done."""
    before = stage.arrivals()
    paying = GatedServer(lambda _: until("the first click pays", lambda: stage.server.received) and (200, None))
    ports = {"shop": stage.port, "paying": paying.server_port}
    with stage.server.closed():
        print("Browser:", json.dumps(ports | {"cookies": list(customer.cookies.values())}))
        until("the second click arrives", lambda: stage.arrivals() == before + 2)
    sys.stdin.read()
    return []


def play(scenario, stage, customer):
    """Returns the number of charges, and the responses."""
    print(type(customer).__name__, scenario.__name__, "with" if customer.port == stage.port else "without", "Latchkey")
    stage.server.received.clear()
    responses = scenario(stage, customer)
    return sum(card != "/declined" for card in stage.server.received), responses


def check(kind, stage):
    for scenario in two_tabs, double_click, lost_response:
        charges, _ = play(scenario, stage, kind(stage.shop_port))
        assert charges > 1, "the program makes no duplicate"
    cases = {
        two_tabs: (1, ["paid", "too late"]),
        double_click: (1, ["paid", "paid"]),
        lost_response: (1, ["paid"]),
        decline_and_good_card: (1, ["declined", "paid"]),
        second_purchase: (2, ["paid", "paid"]),
    }
    if kind is customers.WithoutKey:
        cases[two_tabs] = (1, ["paid", "paid"])
    if kind is customers.WebhookFirst:
        # Each notification reaches the handler.
        cases |= {double_click: (1, ["paid", "too late"]), lost_response: (1, ["too late"])}
    if kind is customers.Oscar:
        cases[failure_after_the_charge] = (1, ["error", "error"])
        if not IS_SLOW:
            cases[double_click_in_a_browser] = (1, [])
    for scenario, expected in cases.items():
        customer = kind(stage.port)
        charges, responses = play(scenario, stage, customer)
        expect((charges, [customer.result(response) for response in responses]), expected)


class Payment:
    """A payment that is at the bank when the program is killed."""

    def __init__(self, customer, card):
        self.customer, self.send = customer, customer.open_tab(card)

    def start(self, stage):
        def open_keys():
            return {key["identity"] for key in stage.operate("keys", "list")["keys"]}

        before = open_keys()
        self.call = stage.arrive(self.send)
        [self.identity] = until("the payment is listed", lambda: open_keys() - before)

    def retry(self):
        return self.customer.result(self.send().response())


def check_crash(kinds, stage):
    """All payments share one crash, because a restart takes seconds."""
    print("A crash")
    charged = [Payment(kind(stage.port), "good") for kind in kinds]
    declined = [Payment(kind(stage.port), "declined") for kind in kinds]
    unguarded = Payment(kinds[0](stage.shop_port), "good")
    with stage.server.closed():
        stage.arrive(unguarded.send).connection.close()
        for payment in charged + declined:
            payment.start(stage)
        stage.kill_and_restart_shop()
    for payment in charged + declined:
        expect(payment.call.response().status, 502)

    with stage.server.expecting("/good"):
        expect(unguarded.retry(), "paid")
    for payment in declined:
        stage.decide("release", payment.identity, "--despite", "still-working")
        with stage.server.expecting("/declined", "/good"):
            expect(payment.retry(), "declined")
            expect(Payment(payment.customer, "good").retry(), "paid")
    if IS_SLOW and kinds == [customers.WithoutKey]:
        check_expiry(stage)
    with stage.server.expecting():
        for payment in charged:
            if payment.customer.has_session:
                stage.arrive(payment.send).connection.close()
            else:
                expect([payment.retry(), Payment(payment.customer, "good").retry()], ["unknown", "unknown"])
    if IS_SLOW and kinds[0].has_session:
        check_duplicates(charged, declined, stage)


def check_duplicates(charged, released, stage):
    """A session frees itself, so the customer pays again. An operator must hear of that."""

    def listed():
        return sorted(entry["identity"] for entry in stage.operate("duplicates")["entries"] if "earlier_request_id" in entry)

    def alarms():
        overview = Call(stage.admin_port, "GET /api/v1/overview", headers={"Authorization": f"Bearer {stage.token}"})
        return json.loads(overview.response().text)["duplicates"]["count"]

    # A success after a release is listed too, but only as a note.
    expect(listed(), sorted(payment.identity for payment in released))
    expect(alarms(), 0)
    for payment in charged:
        with stage.server.expecting("/good"):
            until("the session is free", lambda send=payment.send: send().response().status != 409, 2 * SESSION_LOCK_S)
    until("each second charge is listed", lambda: listed() == sorted(payment.identity for payment in charged + released))
    until("each second charge raises an alarm", lambda: alarms() == len(charged))


def check_expiry(stage):
    pay, began = customers.WithoutKey(stage.port).open_tab(), time.monotonic()
    with stage.server.expecting("/good", "/good"):
        receipt = pay().response().text
        until("an equal request runs again", lambda: pay().response().text != receipt, pause_s=1)
    assert time.monotonic() - began >= 60


def main(recipe, interpreter):
    expect(set(RECIPES), set(PROGRAMS))
    file, new_stage, kinds, own_checks = PROGRAMS[recipe]
    bank = GatedServer(lambda card: (402 if card == "/declined" else 200, None))
    with new_stage(bank) as stage:
        if kinds is RACES:
            port = stage.start("stripe", [interpreter, HERE / "stripe_api.py"], r"Listening on (\d+)\.")[1]
            os.environ["STRIPE_URL"] = f"http://127.0.0.1:{port}"
        stage.start_shop([interpreter, HERE / file], BANK_URL=f"http://127.0.0.1:{bank.server_port}/")
        stage.start_gateway(RECIPES[recipe], stage.shop_port)
        for kind in kinds:
            check(kind, stage)
        for own_check in own_checks:
            print(own_check.__name__)
            own_check(stage, kinds[0](stage.port))
        check_crash(kinds, stage)


main(*sys.argv[1:3])
