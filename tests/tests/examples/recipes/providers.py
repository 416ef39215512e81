"""What the page says about single recipes, including their limits. Each check gets a backend with a new order."""

import json
from contextlib import closing

from customers import STRIPE_CARDS, StripeCharges, stripe_client
from stage import expect


def pay(backend, **fields):
    return backend.result(backend.open_tab(**fields)().response())


def client_of(stage):
    return stripe_client(f"http://127.0.0.1:{stage.port}")


def expect_invalid(call, *arguments):
    import stripe

    try:
        call(*arguments)
    except stripe.InvalidRequestError:
        return
    raise AssertionError("Stripe has accepted the call")


def a_job_that_runs_again_confirms_the_same_intent(stage, backend):
    intents, payment = client_of(stage).payment_intents, backend.payment(payment_method=STRIPE_CARDS["good"])
    with stage.server.expecting("/good"):
        expect(intents.confirm(intents.create(payment).id).status, "succeeded")
        expect_invalid(intents.confirm, intents.create(payment).id)


def an_intent_without_a_card_is_no_decline(stage, backend):
    expect(client_of(stage).payment_intents.create(backend.payment()).status, "requires_payment_method")
    expect(pay(backend), "too late")


def a_corrected_intent_runs(stage, backend):
    expect_invalid(client_of(stage).payment_intents.create, backend.payment(amount=0))
    expect(pay(backend), "paid")


def fail_3d_secure(stage, backend):
    client = client_of(stage)
    card = {"number": "4000002760003184", "exp_month": 12, "exp_year": 2099, "cvc": "123"}
    method = client.payment_methods.create({"type": "card", "card": card})
    intent = client.payment_intents.create(backend.payment(payment_method=method.id, confirm=True))
    expect(intent.status, "requires_action")
    # localstripe's stand-in for the bank's page.
    form = f"key=pk_test_shop&client_secret={intent.client_secret}&success=false"
    assert "authentication_failure" in backend.visit(f"POST /v1/payment_intents/{intent.id}/_authenticate", form)
    expect(pay(backend), "too late")
    return intent.id


def the_same_intent_pays_after_a_failed_3d_secure(stage, backend):
    intents = client_of(stage).payment_intents
    with stage.server.expecting("/good"):
        intent = fail_3d_secure(stage, backend)
        intents.update(intent, {"payment_method": STRIPE_CARDS["good"]})
        expect(intents.confirm(intent).status, "succeeded")
        expect(pay(backend), "too late")


def a_reopened_order_pays_after_a_failed_3d_secure(stage, backend):
    with stage.server.expecting("/good"):
        client_of(stage).payment_intents.cancel(fail_3d_secure(stage, backend))
        # Without `--despite`, this fails unless the order is pending.
        stage.decide("reopen", backend.order)
        expect(pay(backend), "paid")


def a_payment_without_a_capture_is_pending(stage, backend):
    client, card = client_of(stage), STRIPE_CARDS["good"]
    for create, fields in [
        (client.charges.create, {"source": card, "capture": False}),
        (client.payment_intents.create, {"payment_method": card, "confirm": True, "capture_method": "manual"}),
    ]:
        backend.fill_cart()
        create(backend.payment(**fields))
        expect(pay(backend), "too late")
        stage.decide("reopen", backend.order)


def each_part_of_a_split_payment_pays_once(stage, backend):
    order = backend.order
    for part in "deposit", "rest":
        backend.order = f"{order}-{part}"
        with stage.server.expecting("/good"):
            expect([pay(backend), pay(backend)], ["paid", "too late"])


def charges_and_intents_share_their_orders(stage, backend):
    older_backend = StripeCharges(stage.port)
    older_backend.order = backend.order
    expect([pay(older_backend), pay(backend)], ["paid", "too late"])


def only_the_same_callers_repeat_is_swallowed(stage, backend):
    for credential in "sk_test_anna", "sk_test_ben":
        backend.headers["authorization"] = f"Bearer {credential}"
        with stage.server.expecting("/declined", "/good"):
            expect([pay(backend, card="declined"), pay(backend, card="declined")], ["declined", "declined"])
            expect([pay(backend), pay(backend)], ["paid", "paid"])


def a_preview_is_no_order(stage, backend):
    with stage.server.expecting("/good"):
        expect(backend.open_tab(simulate=True)().response().status, 201)
        expect([pay(backend, simulate=False), pay(backend)], ["paid", "too late"])


def a_new_key_runs_after_pretix_was_busy(stage, backend):
    import psycopg2

    first_events_lock = 1 << 16 | 1  # See `pg_lock_key` in pretix.
    with stage.server.expecting("/good"):
        with closing(psycopg2.connect("")) as database:
            database.cursor().execute("SELECT pg_advisory_lock(%s)", [first_events_lock])
            expect(pay(backend, headers={"x-idempotency-key": "job-1"}), "busy")
        expect(pay(backend, headers={"x-idempotency-key": "job-2"}), "paid")
        expect(pay(backend, headers={"x-idempotency-key": "job-3"}), "too late")


def an_expired_order_is_made_again_once_it_is_reopened(stage, backend):
    order = backend.open_tab(status="n")
    with stage.server.expecting("/good", "/good"):
        code = json.loads(order().response().text)["code"]
        backend.visit(f"POST {backend.ORDERS}{code}/mark_expired/")
        expect(json.loads(order().response().text)["code"], code)
        stage.decide("reopen", backend.order)
        assert json.loads(order().response().text)["code"] != code


STRIPE = [
    a_job_that_runs_again_confirms_the_same_intent,
    an_intent_without_a_card_is_no_decline,
    a_corrected_intent_runs,
    the_same_intent_pays_after_a_failed_3d_secure,
    a_reopened_order_pays_after_a_failed_3d_secure,
    a_payment_without_a_capture_is_pending,
    each_part_of_a_split_payment_pays_once,
    charges_and_intents_share_their_orders,
]
EQUAL_REQUESTS = [only_the_same_callers_repeat_is_swallowed]
PRETIX = [
    a_preview_is_no_order,
    a_new_key_runs_after_pretix_was_busy,
    an_expired_order_is_made_again_once_it_is_reopened,
]
