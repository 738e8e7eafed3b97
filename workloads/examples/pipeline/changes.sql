-- A script for pgbench. Each run inserts or updates one order, and deletes another if it exists.
\set id random(1, 2000)
\set cancelled random(1, 2000)
INSERT INTO orders (id, item, quantity) VALUES (:id, 'item ' || :id % 7, 1)
  ON CONFLICT (id) DO UPDATE SET quantity = orders.quantity + 1;
DELETE FROM orders WHERE id = :cancelled;
