CREATE STREAM sales (cents LONG);
CREATE TABLE totals (cents LONG);

INSERT INTO totals SELECT sum(cents) AS cents FROM sales WINDOW TUMBLING_TIME(1 hour);
