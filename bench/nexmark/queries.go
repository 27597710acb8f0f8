package nexmark

// Query is a Nexmark query, written as a pipeline that writes the stream
// "results".
type Query struct {
	Name, Short string
	Text        string
}

// These declare the streams, each with only the fields that a query uses.
const (
	language         = "@App:language('2')\n"
	fromStart        = " WITH (subscription.initial.position = 'Earliest') "
	bids             = language + "CREATE SOURCE bids" + fromStart + "(auction LONG, bidder LONG, price LONG, dateTime LONG, extra STRING);\n"
	bidsWithoutExtra = language + "CREATE SOURCE bids" + fromStart + "(auction LONG, bidder LONG, price LONG, dateTime LONG);\n"
	bidsAuctionOnly  = language + "CREATE SOURCE bids" + fromStart + "(auction LONG);\n"
	persons          = language + "CREATE SOURCE persons" + fromStart + "(id LONG, name STRING);\n"
	auctions         = "CREATE SOURCE auctions" + fromStart + "(id LONG, seller LONG, category LONG);\n"
)

// Queries lists the queries. An auction lasts 10 seconds.
func Queries() []Query {
	return []Query{
		{"q0", "all bids as they are", bids + `INSERT INTO results SELECT auction, bidder, price, dateTime, extra FROM bids;`},
		{"q1", "prices in another currency", bids + `INSERT INTO results SELECT auction, bidder, 0.908 * price AS price, dateTime, extra FROM bids;`},
		{"q2", "bids for some auctions", bids + `INSERT INTO results SELECT auction, price FROM bids[auction % 123 == 0];`},
		{"q4", "the average winning bid of each category, after each auction", bidsWithoutExtra + auctions + `
INSERT INTO valid SELECT a.id AS id, a.category AS category, b.price AS price FROM auctions WINDOW SLIDING_TIME(10 sec) AS a JOIN bids AS b ON a.id == b.auction;
INSERT INTO winning SELECT category, max(price) AS price FROM valid WINDOW SESSION(10 sec) GROUP BY id, category;
INSERT INTO results SELECT category, avg(price) AS price, count() AS auctions FROM winning GROUP BY category;`},
		{"q5", "auctions with the most bids of the last 10 seconds, every 2 seconds", bidsAuctionOnly + `
INSERT INTO counts SELECT windowStart() + 10000 AS until, auction, count() AS n FROM bids WINDOW HOPPING_TIME(10 sec, 2 sec) GROUP BY auction;
INSERT INTO highest SELECT until, max(n) AS n FROM counts WINDOW TUMBLING_TIME(2 sec) GROUP BY until;
INSERT INTO results SELECT c.until AS until, c.auction AS auction, c.n AS n
FROM counts WINDOW SLIDING_TIME(1 sec) AS c JOIN highest AS h ON c.until == h.until AND c.n == h.n;`},
		{"q7", "the highest bids of each 10 seconds", bidsWithoutExtra + `
INSERT INTO highest SELECT max(price) AS price, windowStart() AS start FROM bids WINDOW TUMBLING_TIME(10 sec);
INSERT INTO results SELECT b.auction AS auction, b.bidder AS bidder, b.price AS price, b.dateTime AS dateTime
FROM bids WINDOW SLIDING_TIME(10 sec) AS b JOIN highest AS h ON b.price == h.price AND b.dateTime >= h.start;`},
		{"q8", "persons who put something up for auction within the 10 seconds in which they registered", persons + auctions + `
INSERT INTO registered SELECT id, name, windowStart() AS start FROM persons WINDOW TUMBLING_TIME(10 sec) GROUP BY id, name;
INSERT INTO sellers SELECT seller, windowStart() AS start FROM auctions WINDOW TUMBLING_TIME(10 sec) GROUP BY seller;
INSERT INTO results SELECT p.id AS id, p.name AS name, p.start AS start
FROM registered WINDOW SLIDING_TIME(1 sec) AS p JOIN sellers WINDOW SLIDING_TIME(1 sec) AS s ON p.id == s.seller AND p.start == s.start;`},
	}
}
