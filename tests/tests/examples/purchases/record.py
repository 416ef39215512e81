"""Records a declined card, a good card and a second purchase in one session. Usage: record.py oscar|get|graphql OUT.har

CHROMIUM is the browser's path. PYTHONPATH has the absolute paths of the tools `shops` and `playwright`.
Oscar also needs an empty Postgres in PGHOST, PGPORT and PGUSER.
"""

import os
import re
import sys
from pathlib import Path

from playwright.sync_api import sync_playwright

sys.path.append(str(Path(__file__).resolve().parent.parent / "recipes"))
from stage import PATIENCE_S, GatedServer, Stage

HERE = Path(__file__).resolve().parent
DECLINED_CARD, GOOD_CARD = "4000000000000002", "4242424242424242"
# Playwright's own flags switch off background traffic. The last flag keeps pages from calling other hosts.
FLAGS = ["--disable-gpu", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]


class Customer:
    def __init__(self, page):
        self.page, self.responses = page, []
        page.on("response", lambda response: self.responses.append(response))

    def save_bodies(self):
        """Chromium drops a page's response bodies when it leaves the page, so wait until Playwright has them."""
        self.page.wait_for_load_state()
        while self.responses:
            response = self.responses.pop()
            if response.ok:
                response.body()

    def open(self, path):
        self.page.goto(path)
        self.save_bodies()

    def follow(self, role, name):
        """Clicks a link or a button that loads another page."""
        element = self.page.get_by_role(role, name=name).first
        element.wait_for()
        self.save_bodies()
        with self.page.expect_navigation():
            element.click()

    def see(self, pattern):
        self.page.get_by_text(re.compile(pattern)).first.wait_for()
        self.save_bodies()


class OscarCustomer(Customer):
    def fill_cart(self):
        self.open("/catalogue/book_1/")
        self.follow("button", "Add to cart")
        self.follow("link", "Checkout")
        self.page.fill("#id_username", "anna@shop.example")
        # Without its scripts, the page requires a password of a guest too.
        self.page.fill("#id_password", "unused")
        self.follow("button", "Continue")
        address = {"first_name": "Anna", "last_name": "Lee", "line1": "Street", "line4": "York", "postcode": "N12 9RT"}
        for field, value in address.items():
            self.page.fill(f"#id_{field}", value)
        self.follow("button", "Continue")

    def pay(self, card):
        self.follow("link", "Continue")
        # Oscar leaves the card's field to each shop's templates, and `oscar_shop.py` has none.
        add_field = "(it, value) => it.before(Object.assign(document.createElement('input'), {name: 'card', value}))"
        self.page.locator("#place-order").evaluate(add_field, card)
        self.follow("button", "Place order")


class GetShopCustomer(Customer):
    def fill_cart(self):
        self.open("/index.php")
        self.follow("button", "Add to cart")

    def pay(self, card):
        self.page.get_by_label("Card").fill(card)
        self.page.get_by_role("button", name="Confirm order").click()
        if card == GOOD_CARD:
            self.follow("link", "View receipt")


SHOPS = {
    "oscar": ([HERE.parent / "recipes/oscar_shop.py"], OscarCustomer),
    "get": ([HERE / "get_shop.py"], GetShopCustomer),
    "graphql": ([HERE / "get_shop.py", "--graphql"], GetShopCustomer),
}


def buy_twice(customer):
    customer.fill_cart()
    customer.pay(DECLINED_CARD)
    customer.see("Card declined")
    customer.pay(GOOD_CARD)
    customer.see(r"Order \d+1: confirmation")
    customer.fill_cart()
    customer.pay(GOOD_CARD)
    customer.see(r"Order \d+2: confirmation")


def main(shop, recording):
    arguments, new_customer = SHOPS[shop]
    bank = GatedServer(lambda path: (402 if path == f"/{DECLINED_CARD}" else 200, None))
    with Stage(bank) as stage, sync_playwright() as playwright:
        bank_url = f"http://127.0.0.1:{bank.server_port}/"
        port = stage.start("shop", [sys.executable, *arguments], r"Listening on (\d+)\.", BANK_URL=bank_url)[1]
        browser = playwright.chromium.launch(executable_path=os.environ["CHROMIUM"], args=FLAGS)
        with browser, browser.new_context(base_url=f"http://127.0.0.1:{port}", record_har_path=recording) as context:
            context.set_default_timeout(PATIENCE_S * 1000)
            buy_twice(new_customer(context.new_page()))


main(*sys.argv[1:])
