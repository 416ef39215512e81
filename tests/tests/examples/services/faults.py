"""Runs service.py with the faults that the orders name. Usage: faults.py PORT DATABASE LIBRARY"""

import os
import sys
import uuid

import libraries

os.environ["SHOP_DATABASE"] = sys.argv[2]
import service

library, real_once = sys.argv[3], service.once


def is_due(fault, order):
    """Each fault happens once. Its file survives a crash."""
    if not order.endswith(fault) or os.path.exists(order):
        return False
    open(order, "w").close()
    return True


def once(db, key, fence, effect, digest):
    def failing(tx):
        receipt = effect(tx)
        if is_due("fail", receipt["order"]):
            raise RuntimeError("no connection to the bank")
        return receipt

    try:
        receipt = real_once(db, key, fence, failing, digest)
    finally:
        if library == "django":
            db.close()  # As Django does after a request.
    if is_due("crash", receipt["order"]):
        os._exit(9)
    return receipt


def pay(tx, order, _):
    id = str(uuid.uuid4())
    insert(tx, id, order)
    return {"id": id, "order": order}


if library != "example":
    service.db.close()
    service.db, insert = getattr(libraries, library)(sys.argv[2])
    service.pay = pay
service.once = once
service.serve(int(sys.argv[1]))
