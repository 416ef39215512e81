"""Runs the real rustdoc on a small workspace, so that a toolchain with another format shows."""

import shutil
import tempfile
import unittest
from pathlib import Path

from public_items import ITEMS_FILE, Name, as_lines, document, gone
from releases import RELEASED

MANIFEST = """
[workspace]
[package]
name = "shop"
edition = "2024"
[dependencies]
base = { path = "base" }
"""

CARTS = """
#[derive(Clone)]
pub struct Cart { pub total: u32 }
impl Cart { pub fn total(&self) {} }
pub enum State { Open, Paid { at: u32 } }
pub trait Store { fn load(&self); }
"""


class PublicItems(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(tempfile.mkdtemp()).resolve()
        self.addCleanup(shutil.rmtree, self.root)
        shutil.copy(RELEASED.parents[1] / "rust-toolchain.toml", self.root)
        self.write("Cargo.toml", MANIFEST)
        self.write("base/Cargo.toml", '[package]\nname = "base"\nedition = "2024"')

        released = self.names(f"pub mod carts {{ {CARTS} }} pub use carts::Store;")
        self.write(f"0.1.0/{ITEMS_FILE}", as_lines(released))

    def write(self, name: str, text: str) -> None:
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def names(self, shop: str, base: str = "") -> set[Name]:
        self.write("src/lib.rs", shop)
        self.write("base/src/lib.rs", base)
        return document(self.root, self.root / "target").names()

    def test_each_kind_of_item_is_missed(self) -> None:
        today = self.names("""pub mod carts {
            pub struct Cart { total: u32 }
            impl Cart { pub(crate) fn total(&self) {} }
            pub enum State { Paid {} }
            pub trait Store {}
        }""")
        expected = [
            "shop Store",
            "shop::Store load()",
            "shop::carts::Cart .total impl:Clone total()",
            "shop::carts::State Open",
            "shop::carts::State::Paid .at",
            "shop::carts::Store load()",
        ]
        self.assertEqual(as_lines(gone(self.root, today)).splitlines(), expected)

    def test_an_item_can_move_and_get_another_name_if_its_old_path_works(self) -> None:
        renamed = CARTS.replace("Cart", "Basket").replace("State", "Phase")
        shop = """
            pub mod baskets {
                pub use base::*;
                pub use base::Phase as State;
                pub type Cart = Basket;
            }
            pub use {baskets as carts, baskets::Store};
        """
        today = self.names(shop, base=f"mod private {{ {renamed} }} pub use private::*;")
        self.assertEqual(gone(self.root, today), set())
