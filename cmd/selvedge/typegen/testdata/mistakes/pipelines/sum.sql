CREATE STREAM bids (lot STRING, cents LONG);
CREATE TABLE totals (_key STRING, cents LONG);
INSERT INTO highBids SELECT lot, cents FROM bids WHERE cents > 1000;
UPDATE OR INSERT INTO totals ON totals._key == _key SELECT lot AS _key, cents FROM bids;
