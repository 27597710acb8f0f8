CREATE STREAM payments (orderKey STRING, showKey STRING, cents LONG, paidAt LONG);
CREATE TABLE shows (_key STRING, title STRING);
CREATE TABLE sales (_key STRING, title STRING, cents LONG, paidAt LONG);

-- A sale names no customer, so all customers may see it. It has the key of its order, so a repeated webhook counts once.
UPDATE OR INSERT INTO sales ON sales._key == _key
SELECT p.orderKey AS _key, s.title AS title, p.cents AS cents, p.paidAt AS paidAt
FROM payments AS p JOIN shows AS s ON p.showKey == s._key;
