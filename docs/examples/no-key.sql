-- An absolute value: set the new limit instead of adding to the old one.
UPDATE accounts SET credit_limit = 500 WHERE id = 7;

-- An id from the client, as in PUT /payments/8e03978e: a retry finds its payment.
INSERT INTO payments (id, amount, state) VALUES ('8e03978e', 100, 'new') ON CONFLICT (id) DO NOTHING;

-- A checked transition: say which state the payment must be in.
UPDATE payments SET state = 'captured' WHERE id = '5d1c2f90' AND state = 'authorized';

-- If-Match: return 412 if no row changes. A client that lost its response gets 412 too, and must read again.
UPDATE accounts SET balance = balance - 100, version = version + 1 WHERE id = 7 AND version = 3;
