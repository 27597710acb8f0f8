package pipeline

// clauses is the source of the section on queries in the reference page. A test runs each example.
// An entry has a name, the syntax, a description, an example program, its input (milliseconds, stream, row) and its output.
//
// In the descriptions, language 1 and 2 are versions of this streaming SQL dialect, a step is one transaction of a running program, and
// a fault is a dead letter. The placement says where a program runs: at a single location (one), or at each independently (everywhere).
var clauses = []Clause{
	{"Several queries", "INSERT INTO name ...; INSERT INTO other ... FROM name", "A query can read what another one writes. The stream between them is internal to the program.",
		`INSERT INTO hot SELECT machine, temperature FROM readings[temperature > 90];
INSERT INTO counts SELECT machine, count() AS n FROM hot WINDOW TUMBLING_TIME(1 sec) GROUP BY machine;`,
		[]string{`0 readings {"machine": "saw", "temperature": 95}`, `100 readings {"machine": "saw", "temperature": 20}`, `200 readings {"machine": "saw", "temperature": 91}`},
		[]string{`counts {"machine":"saw","n":2}`}},
	{"Conditions", "x IN (1, 2), x BETWEEN 1 AND 2, x LIKE 'a%', x IS NULL, CASE WHEN x > 1 THEN 2 ELSE 3 END",
		"Besides `== != < <= > >=`, `AND`, `OR` and `NOT`. In `LIKE`, `%` stands for any text and `_` for any character. `CASE field WHEN value THEN ...` compares a field.",
		`INSERT INTO some SELECT machine, CASE WHEN temperature > 90 THEN 'hot' WHEN temperature IS NULL THEN 'unknown' ELSE 'fine' END AS state
FROM readings[machine IN ('saw', 'press') AND NOT (temperature BETWEEN 20 AND 30) OR machine LIKE 'o%n'];`,
		[]string{`0 readings {"machine": "saw", "temperature": 25}`, `1000 readings {"machine": "press", "temperature": 95}`, `2000 readings {"machine": "oven"}`, `3000 readings {"machine": "owl"}`},
		[]string{`some {"machine":"press","state":"hot"}`, `some {"machine":"oven","state":"unknown"}`}},
	{"Joins of streams", "a WINDOW SLIDING_TIME(5 sec) JOIN b WINDOW SLIDING_TIME(1 min) ON a.k == b.k",
		"Each arriving row is joined with the rows in the window of the other stream; rows that are exactly one window apart do not match. `SLIDING_LENGTH(1)` keeps the last row of a stream. A row of a stream without `WINDOW` meets only rows that are not later than itself. If the other window is one of time, it also meets those that arrive after it. `LEFT`, `RIGHT` and `FULL JOIN` emit a row with nulls for a row without a match, once no partner can come.",
		`INSERT INTO cold SELECT d.machine AS machine, r.temperature AS temperature
FROM doors[open == true] AS d JOIN readings WINDOW SLIDING_TIME(5 sec) AS r ON d.machine == r.machine;`,
		[]string{`1000 readings {"machine": "oven", "temperature": 200}`, `4000 doors {"machine": "oven", "open": true}`, `7000 doors {"machine": "oven", "open": true}`},
		[]string{`cold {"machine":"oven","temperature":200}`}},
	{"Joins with tables", "a JOIN table ON table.field == a.field", "Emits a row for each matching document, from the location's copy at the time of the step. Documents are looked up by `_key` or by an indexed field; without an index the table can have at most 10,000. `LEFT JOIN` keeps rows without a match, with nulls.",
		`INSERT INTO above SELECT r.machine AS machine, temperature - m.most AS by
FROM readings AS r JOIN machines AS m ON m._key == r.machine AND temperature > m.most;`,
		[]string{`0 readings {"machine": "press", "temperature": 15}`, `1000 readings {"machine": "press", "temperature": 5}`, `2000 readings {"machine": "saw", "temperature": 95}`},
		[]string{`above {"by":5,"machine":"press"}`}},
	{"Elements of a list", "FROM s#list:tokenize(field)", "A row for each element of a list, with further fields: see [lists in rows](#lists-in-rows).",
		`INSERT INTO parts SELECT machine, index, value FROM readings#list:tokenize(list:create(temperature, temperature * 2))[value > 30];`,
		[]string{`0 readings {"machine": "saw", "temperature": 20}`, `0 readings {"machine": "press", "temperature": 40}`},
		[]string{`parts {"index":1,"machine":"saw","value":40}`, `parts {"index":0,"machine":"press","value":40}`, `parts {"index":1,"machine":"press","value":80}`}},
	{"Patterns", "EVERY a=s[condition] -> b=s[condition] WITHIN 5 sec",
		"Rows that follow each other. Other rows may come between them. With `EVERY`, each row that fits the first condition begins a match. With `EVERY (...)` around the whole pattern, a match begins only after the previous one has ended. Without `EVERY` there is one match only.",
		`INSERT INTO jumps SELECT a.machine AS machine, a.temperature AS before, b.temperature AS after
FROM EVERY a=readings -> b=readings[machine == a.machine AND temperature > a.temperature + 20] WITHIN 5 sec;`,
		[]string{`0 readings {"machine": "saw", "temperature": 20}`, `1000 readings {"machine": "press", "temperature": 90}`, `2000 readings {"machine": "saw", "temperature": 50}`},
		[]string{`jumps {"after":50,"before":20,"machine":"saw"}`}},
	{"NOT ... FOR", "a=s -> NOT s[condition] FOR 5 sec", "Matches if no such row arrives within the time.",
		`INSERT INTO forgotten SELECT a.machine AS machine
FROM EVERY a=doors[open == true] -> NOT doors[open == false AND machine == a.machine] FOR 5 sec;`,
		[]string{`0 doors {"machine": "oven", "open": true}`, `1000 doors {"machine": "saw", "open": true}`, `2000 doors {"machine": "oven", "open": false}`},
		[]string{`forgotten {"machine":"saw"}`}},
	{"Several rows", "a=s<2:5> -> b=s",
		"A number of rows: `<3>`, `<2:5>`, `<2:>`, `<:5>`, or `+` for one and more, `*` for any number and `?` for one or none. `a[0]` is the first of them, `a[last]` the last one, `a[last - 1]` the one before it, and `a.field` a field of the last one. A stage takes up to 1,000 rows, until a row fits the next stage. The last stage ends at its minimum count. A row that the first stage has taken does not begin another match.",
		`INSERT INTO runs SELECT a[0].temperature AS first, a[last].temperature AS last, b.temperature AS then
FROM EVERY a=readings[temperature > 90]<2:> -> b=readings[temperature < 50];`,
		[]string{`0 readings {"temperature": 91}`, `1000 readings {"temperature": 40}`, `2000 readings {"temperature": 95}`, `3000 readings {"temperature": 99}`, `4000 readings {"temperature": 30}`},
		[]string{`runs {"first":91,"last":99,"then":30}`}},
	{"AND, OR", "a=s AND b=t -> c=s",
		"`AND` waits for two rows in any order, `OR` for one of them: the fields of the other one are null. `NOT a AND b` waits for `b`, and ends the match if `a` comes before.",
		`INSERT INTO ready SELECT a.machine AS machine
FROM EVERY a=readings[temperature > 90] -> b=doors[open == false AND machine == a.machine] AND c=readings[temperature < 50 AND machine == a.machine];`,
		[]string{`0 readings {"machine": "oven", "temperature": 95}`, `1000 readings {"machine": "oven", "temperature": 40}`, `2000 readings {"machine": "saw", "temperature": 40}`, `3000 doors {"machine": "oven", "open": false}`},
		[]string{`ready {"machine":"oven"}`}},
	{"Sequences", "EVERY a=s, b=s[condition]+, c=s",
		"Commas in place of `->`: no other row of these streams may come between those of a match. In a [partition](#partition) only the rows of that partition count.",
		`INSERT INTO peaks SELECT a.temperature AS before, b[last].temperature AS peak, c.temperature AS after
FROM EVERY (a=readings, b=readings[temperature > a.temperature AND (b[last].temperature IS NULL OR temperature > b[last].temperature)]+, c=readings[temperature < b.temperature]);`,
		[]string{`0 readings {"temperature": 10}`, `1000 readings {"temperature": 20}`, `2000 readings {"temperature": 30}`, `3000 readings {"temperature": 25}`, `4000 readings {"temperature": 25}`},
		[]string{`peaks {"after":25,"before":10,"peak":30}`}},
	{"OUTPUT ALL", "OUTPUT ALL EVERY 5 EVENTS", "Buffers rows and emits them together, after a time or a number of rows.",
		`INSERT INTO pairs SELECT machine FROM readings OUTPUT ALL EVERY 2 EVENTS;`,
		[]string{`0 readings {"machine": "a"}`, `1 readings {"machine": "b"}`, `2 readings {"machine": "c"}`}, []string{`pairs {"machine":"a"}`, `pairs {"machine":"b"}`}},
	{"OUTPUT FIRST", "OUTPUT FIRST EVERY 5 sec", "The first row of each group in each 5 seconds, at once.",
		`INSERT INTO alarms SELECT machine, count() AS n FROM readings[temperature > 90] GROUP BY machine OUTPUT FIRST EVERY 5 sec;`,
		[]string{`0 readings {"machine": "a", "temperature": 91}`, `1000 readings {"machine": "a", "temperature": 92}`, `2000 readings {"machine": "b", "temperature": 93}`, `6000 readings {"machine": "a", "temperature": 94}`},
		[]string{`alarms {"machine":"a","n":1}`, `alarms {"machine":"b","n":1}`, `alarms {"machine":"a","n":3}`}},
	{"OUTPUT LAST", "OUTPUT LAST EVERY 1 sec", "The last row of each group in each second, when it is over.",
		`INSERT INTO latest SELECT machine, temperature FROM readings GROUP BY machine OUTPUT LAST EVERY 1 sec;`,
		[]string{`0 readings {"machine": "a", "temperature": 1}`, `500 readings {"machine": "a", "temperature": 2}`, `600 readings {"machine": "b", "temperature": 3}`},
		[]string{`latest {"machine":"a","temperature":2}`, `latest {"machine":"b","temperature":3}`}},
	{"OUTPUT SNAPSHOT", "OUTPUT SNAPSHOT EVERY 1 min", "The last row of each group, repeated every minute.",
		`INSERT INTO state SELECT machine, temperature FROM readings GROUP BY machine OUTPUT SNAPSHOT EVERY 5 sec;`,
		[]string{`0 readings {"machine": "a", "temperature": 1}`, `7000 readings {"machine": "b", "temperature": 3}`, `9000 readings {"machine": "b", "temperature": 4}`},
		[]string{`state {"machine":"a","temperature":1}`, `state {"machine":"a","temperature":1}`, `state {"machine":"b","temperature":4}`}},
	{"PARTITION", "PARTITION WITH (machine OF readings) BEGIN ... END",
		"Each partition has its own windows and patterns. Streams whose names begin with `#` are internal to a partition. Conditions can define the partitions: `v < 10 AS 'low' OR v >= 10 AS 'high' OF s`; rows that belong to none are left out.",
		`PARTITION WITH (machine OF readings) BEGIN
  INSERT INTO #pairs SELECT machine, max(temperature) AS most FROM readings WINDOW TUMBLING_LENGTH(2);
  INSERT INTO high SELECT machine, most FROM #pairs[most > 1];
END;`,
		[]string{`0 readings {"machine": "a", "temperature": 1}`, `1 readings {"machine": "b", "temperature": 5}`, `2 readings {"machine": "a", "temperature": 3}`, `3 readings {"temperature": 9}`, `4 readings {"machine": "b", "temperature": 1}`},
		[]string{`high {"machine":"a","most":3}`, `high {"machine":"b","most":5}`}},
	{"CREATE WINDOW", "CREATE WINDOW name (field TYPE, ...) SLIDING_TIME(5 min)", "A stream with a window. Queries that read it use that window, unless they name their own.",
		`CREATE WINDOW lastTwo (machine STRING, temperature DOUBLE) SLIDING_LENGTH(2);
INSERT INTO lastTwo SELECT machine, temperature FROM readings;
INSERT INTO most SELECT max(temperature) AS most FROM lastTwo;
INSERT INTO during SELECT d.machine AS machine, r.temperature AS temperature FROM doors AS d JOIN lastTwo AS r ON d.machine == r.machine;`,
		[]string{`0 readings {"machine": "saw", "temperature": 50}`, `1 readings {"machine": "saw", "temperature": 20}`, `2 readings {"machine": "press", "temperature": 30}`, `3 doors {"machine": "saw"}`},
		[]string{`most {"most":50}`, `most {"most":50}`, `most {"most":30}`, `during {"machine":"saw","temperature":20}`}},
	{"Expired events", "INSERT EXPIRED EVENTS INTO name ...",
		"A sliding window emits a row when a row leaves it, with the fields of that row and the totals without it. `ALL EVENTS` emits arriving rows too. `UPDATE` and `DELETE` take `FOR EXPIRED EVENTS` after the table.",
		`INSERT EXPIRED EVENTS INTO gone SELECT machine, count() AS remaining FROM readings WINDOW SLIDING_TIME(3 sec);`,
		[]string{`0 readings {"machine": "saw", "temperature": 1}`, `1000 readings {"machine": "press", "temperature": 2}`},
		[]string{`gone {"machine":"saw","remaining":1}`, `gone {"machine":"press","remaining":0}`}},
	{"DELAY", "WINDOW DELAY(5 sec)",
		"Delays each row by the given duration in event time.",
		`INSERT INTO later SELECT machine FROM readings WINDOW DELAY(1500 ms);
INSERT INTO now SELECT machine FROM readings;`,
		[]string{`0 readings {"machine": "saw", "temperature": 1}`, `1000 readings {"machine": "press", "temperature": 2}`},
		[]string{`now {"machine":"saw"}`, `now {"machine":"press"}`, `later {"machine":"saw"}`, `later {"machine":"press"}`}},
	{"Unique windows", "WINDOW UNIQUE:EVER(key)",
		"The window holds one row for each key. `UNIQUE:EVER(key, ...)`, `UNIQUE:SLIDING_TIME(key, 5 sec)`, `UNIQUE:SLIDING_LENGTH(key, 10)` and `UNIQUE:TUMBLING_TIME(key, 5 sec)` keep the latest row. `UNIQUE:FIRST(key, ...)` and `UNIQUE:TUMBLING_FIRST_TIME(key, 5 sec)` keep the first. `UNIQUE:DEDUPLICATE(key, 5 sec)` drops a row if any row had its key in that time. With `'passed'` as a third argument, only the rows that have passed count.",
		`INSERT INTO heat SELECT sum(temperature) AS total FROM readings WINDOW UNIQUE:EVER(machine);`,
		[]string{`0 readings {"machine": "saw", "temperature": 1}`, `1000 readings {"machine": "press", "temperature": 2}`, `2000 readings {"machine": "saw", "temperature": 4}`},
		[]string{`heat {"total":1}`, `heat {"total":3}`, `heat {"total":6}`}},
	{"Fault streams", "FROM !name",
		"With `OnError.action = 'stream'`, a row on which a query fails goes to the queries that read `!name`, with the message in the field `_error`. A message that does not fit the declaration stays a fault of the pipeline.",
		`CREATE STREAM jobs WITH (OnError.action = 'stream') (size LONG);
INSERT INTO bars SELECT str:replaceAll(str:repeat('#', size), '#', str:repeat('#', size)) AS bar FROM jobs;
INSERT INTO failed SELECT size, _error IS NOT NULL AS explained FROM !jobs;`,
		[]string{`0 jobs {"size": 2}`, `1 jobs {"size": 100000}`},
		[]string{`bars {"bar":"####"}`, `failed {"explained":true,"size":100000}`}},
	{"CREATE TRIGGER", "CREATE TRIGGER name EVERY 5 sec",
		"A stream that emits rows on a schedule, with the field `triggered_time`. `WITH (expression = '0 * * * *')` is a [schedule](../functions/timers.md#schedules) in UTC, or in the time zone that it begins with, as in `'CRON_TZ=Asia/Tokyo @daily'`. `WITH (expression = 'start')` comes once, when the pipeline is deployed. A program that reads triggers runs at `one` location or `everywhere`.",
		`CREATE TRIGGER begin WITH (expression = 'start');
INSERT INTO starts SELECT triggered_time > 0 AS started FROM begin;`,
		nil, []string{`starts {"started":true}`}},
	{"UPDATE", "UPDATE table SET field = expression ON table._key == field SELECT ... FROM ...", "Sets fields of the documents for which the condition is true. `SET` can use the document as it is. Without `SET`, the columns are set.",
		`@App:placement('one')
UPDATE machines SET readings = machines.readings + 1 ON machines._key == machine SELECT machine FROM readings;`,
		[]string{`0 readings {"machine": "press"}`, `1 readings {"machine": "nobody"}`, `2 readings {"machine": "press"}`},
		[]string{`machines {"_key":"press","readings":8}`, `machines {"_key":"press","readings":9}`}},
	{"UPDATE OR INSERT INTO", "UPDATE OR INSERT INTO table SET field = expression ON table._key == field SELECT ... FROM ...", "Updates like `UPDATE`, or inserts the columns as a document if none matches. Later joins and updates see the change.",
		`@App:placement('one')
UPDATE OR INSERT INTO machines SET readings = machines.readings + 1 ON machines._key == _key SELECT machine AS _key, 1 AS readings FROM readings;`,
		[]string{`0 readings {"machine": "press"}`, `1 readings {"machine": "new"}`, `2 readings {"machine": "new"}`},
		[]string{`machines {"_key":"press","readings":8}`, `machines {"_key":"new","readings":1}`, `machines {"_key":"new","readings":2}`}},
	{"DELETE", "DELETE table ON table._key == field SELECT ... FROM ...", "Removes the documents for which the condition is true.",
		`DELETE machines ON machines._key == machine AND machines.most > temperature SELECT machine, temperature FROM readings;`,
		[]string{`0 readings {"machine": "press", "temperature": 100}`, `1 readings {"machine": "press", "temperature": 5}`, `2 readings {"machine": "press", "temperature": 5}`},
		[]string{`machines {"_key":"press"}`}},
}
