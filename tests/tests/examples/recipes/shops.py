"""Starts a real program, and judges its recipe by the charges at a bank. Usage: shops.py RECIPE INTERPRETER

The program's payment hook calls BANK_URL with the card's name, and waits there while the bank's gate is closed.
"""

import json
import sys

from customers import Oscar, Stripe, Vendure, VendureWithToken
from stage import HERE, RECIPES, GatedServer, Stage, expect, until


class OscarStage(Stage):
    def arrivals(self):
        """Without Latchkey, a second request passes Oscar's checks, and then waits for the basket's row."""
        import psycopg

        with psycopg.connect() as database:
            return super().arrivals() + database.execute("SELECT FROM pg_locks WHERE NOT granted").rowcount


PROGRAMS = {
    "django-oscar": ("oscar_shop.py", OscarStage, [Oscar]),
    "Stripe": ("stripe_api.py", Stage, [Stripe]),
    "Vendure": ("vendure_shop.cjs", Stage, [Vendure, VendureWithToken]),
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


def check(kind, stage, shop_port):
    for scenario in two_tabs, double_click, lost_response:
        charges, _ = play(scenario, stage, kind(shop_port))
        assert charges > 1, "the program makes no duplicate"
    cases = {
        two_tabs: (1, ["paid", "too late"]),
        double_click: (1, ["paid", "paid"]),
        lost_response: (1, ["paid"]),
        decline_and_good_card: (1, ["declined", "paid"]),
        second_purchase: (2, ["paid", "paid"]),
    }
    if kind is Oscar:
        cases |= {failure_after_the_charge: (1, ["error", "error"]), double_click_in_a_browser: (1, [])}
    for scenario, expected in cases.items():
        customer = kind(stage.port)
        charges, responses = play(scenario, stage, customer)
        expect((charges, [customer.result(response) for response in responses]), expected)


def main(recipe, interpreter):
    file, new_stage, kinds = PROGRAMS[recipe]
    bank = GatedServer(lambda card: (402 if card == "/declined" else 200, None))
    with new_stage(bank) as stage:
        bank_url = f"http://127.0.0.1:{bank.server_port}/"
        shop_port = int(stage.start("shop", [interpreter, HERE / file], r"Listening on (\d+)\.", BANK_URL=bank_url)[1])
        stage.start_gateway(RECIPES[recipe], shop_port)
        for kind in kinds:
            check(kind, stage, shop_port)


main(*sys.argv[1:])
