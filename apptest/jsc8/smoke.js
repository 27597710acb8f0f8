// The published jsc8 client against the real binary, over TLS with checks of
// the certificate on: what an existing program does.
"use strict";

const assert = require("node:assert");

const jsc8 = require("jsc8");

const { run, check, fails, until } = require("../planet");

// lookup sends api-localhost to this machine, as a name server would.
function lookup(host, options, done) {
  assert.strictEqual(host, "api-localhost");
  if (options && options.all) done(null, [{ address: "127.0.0.1", family: 4 }]);
  else done(null, "127.0.0.1", 4);
}

async function documents(client) {
  const made = await client.createCollection("smoke");
  check(made.name, "smoke", "the collection's name");
  check(await client.hasCollection("smoke"), true, "the collection exists");
  const inserted = await client.insertDocument("smoke", { _key: "a", n: 1, deep: { x: [1, "zwei", null] } });
  check(inserted._id, "smoke/a", "the handle of an insert");
  await client.updateDocument("smoke", "a", { n: 2 });
  const read = await client.getDocument("smoke", "a");
  check([read.n, read.deep, read._key], [2, { x: [1, "zwei", null] }, "a"], "the document");
  const many = await client.insertDocument("smoke", [{ _key: "b" }, { _key: "c" }]);
  check(many.map((m) => m._key), ["b", "c"], "many inserts");
  await client.deleteDocument("smoke", "a");
  await fails(client.getDocument("smoke", "a"), 1202, 404);
  await fails(client.insertDocument("smoke", { _key: "b" }), 1210, 409);
  await client.deleteCollection("smoke");
  await fails(client.insertDocument("smoke", {}), 1203, 404);
}

async function fabrics(client) {
  const metadata = { colour: "red" };
  await client.createFabric("shop", ["root"], { dcList: "", spotDc: "", metadata });
  const shop = (await client.listUserFabrics()).find((f) => f.name === "shop");
  const { dcList, clusters, associated_regions: regions } = shop.options;
  check([shop.options.metadata, clusters, regions, dcList.split(",")], [metadata, clusters, clusters, clusters], "the options of a fabric");
  await client.dropFabric("shop");
}

async function keyValues(client) {
  await client.createKVCollection("pairs", { expiration: false });
  await client.insertKVPairs("pairs", [{ _key: "k", value: "v", expireAt: 0 }, { _key: "l", value: "w", expireAt: 0 }]);
  check((await client.getValueForKey("pairs", "k")).value, "v", "the value");
  check((await client.getKVCount("pairs")).count, 2, "the count");
  check((await client.getKVKeys("pairs")).result, ["k", "l"], "the keys");
  await client.deleteEntryForKey("pairs", "k");
  await assert.rejects(client.getValueForKey("pairs", "k"));
  await client.deleteKVCollection("pairs");
}

// The types of results are the reference's, which differ by command.
async function redis(client) {
  await client.createCollection("game");
  const { redis } = client;
  check(await redis.set("visits", "41", "game"), { code: 200, result: "OK" }, "SET");
  check((await redis.incr("visits", "game")).result, 42, "INCR");
  check((await redis.hset("kim", { level: "3", city: "Kyoto" }, "game")).result, 2, "HSET");
  check((await redis.hincrby("kim", "level", 2, "game")).result, "5", "HINCRBY gives a text");
  check((await redis.hgetall("kim", "game")).result, ["city", "Kyoto", "level", "5"], "fields by name");
  await redis.zadd("scores", [0.1, "kim", 7, "ada"], "game");
  check((await redis.zrange("scores", 0, -1, "game", ["WITHSCORES"])).result, ["kim", 0.1, "ada", 7], "scores are numbers");
  check((await redis.zpopmin("scores", "game")).result, ["kim", "0.1"], "but not those of a pop");
  const [cursor, keys] = (await redis.scan(0, "game")).result;
  check([cursor, keys], ["cursor:visits", ["kim", "scores", "visits"]], "the last page of a scan");
  check((await redis.scan(cursor, "game")).result, ["0", []], "nothing follows it");
  await assert.rejects(redis.lpush("visits", ["x"], "game"), /WRONGTYPE/);
  await client.deleteCollection("game");
}

async function queries(client) {
  await client.createCollection("numbers");
  const ids = (await client.insertDocumentMany("numbers", [{ n: 1 }, { n: 2 }, { n: 3 }])).map((d) => d._id);
  check(await client.getCollectionIds("numbers"), ids, "in the order of the call");
  check(await client.executeQuery("FOR d IN numbers FILTER d.n > @n RETURN d.n", { n: 1 }), [2, 3], "bind parameters");
  check((await client.getDocumentMany("numbers", 2, 1)).map((d) => d.n), [2, 3], "a page");
  await client.executeQuery("FOR i IN 4..150 INSERT { _key: TO_STRING(i), n: i } INTO numbers");
  const cursor = await client.query("FOR d IN numbers SORT d.n RETURN d.n", {}, { count: true, batchSize: 60 });
  check([cursor.count, cursor.hasNext(), await cursor.next()], [150, true, 1], "a cursor");
  check((await cursor.all()).length, 149, "the rest");
  const pages = await client.query("FOR i IN 1..5 RETURN i", {}, { batchSize: 2 });
  check((await client.nextBatchFromCursor(pages._id)).result, [3, 4], "a batch by the cursor's id");
  await client.deleteCursor(pages._id);
  await fails(client.nextBatchFromCursor(pages._id), 1600, 404);
  const stream = await client.query("FOR i IN 1..250 RETURN i", {}, { options: { stream: true } });
  check(await stream.reduce((sum, n) => sum + n, 0), 31375, "a stream");
  const counted = await client.query("FOR d IN numbers LIMIT 3 RETURN d", {}, { options: { fullCount: true } });
  check(counted.extra.stats.fullCount, 150, "fullCount");
  const valid = await client.validateQuery("FOR d IN numbers FILTER d.n == @n RETURN d");
  check([valid.parsed, valid.collections, valid.bindVars], [true, ["numbers"], ["n"]], "validate");
  await fails(client.validateQuery("FOR d IN"), 1501, 400);
  const { plan } = await client.explainQuery({ query: "FOR d IN numbers FILTER d._key == '1' RETURN d" });
  check(Array.isArray(plan.nodes), true, "explain");
  await fails(client.executeQuery("FOR d IN nowhere RETURN d"), 1203, 404);
  const sleeping = fails(client.executeQuery("RETURN SLEEP(60)"), 1500, 410);
  const running = await until(async () => (await client.getRunningQueries()).find((q) => q.query.includes("SLEEP")), "the query runs");
  await client.killQuery(running.id);
  await sleeping;
  check(await client.getSlowQueries(), [], "nothing was slow");
  check((await client.exportDataByQuery("FOR d IN numbers FILTER d.n == 4 RETURN d")).result, [{ _key: "4", n: 4 }], "export");
}

async function workers(client) {
  await client.createRestql("from", "FOR d IN numbers FILTER d.n >= @least SORT d.n RETURN d.n", { least: 100 });
  check((await client.getRestqls()).result.map((r) => r.name), ["from"], "the list");
  check((await client.executeRestql("from")).result.length, 51, "by its defaults");
  const first = await client.executeRestql("from", { least: 1 });
  check([first.result.length, first.hasMore], [100, true], "with a parameter");
  check((await client.getNextBatchFromCursor(first.id)).result.length, 50, "the next batch");
  await client.updateRestql("from", "RETURN @least", { least: 7 });
  check((await client.executeRestql("from")).result, [7], "changed");
  await client.deleteRestql("from");
  await assert.rejects(client.executeRestql("from"), (e) => e.code === 404);
}

async function graphs(client) {
  await client.createGraph("network", { edgeDefinitions: [{ collection: "lines", from: ["stops"], to: ["stops"] }] });
  check(await client.hasGraph("network"), true, "the graph");
  for (const _key of ["a", "b", "c"]) await client.addVertexToVertexCollection("network", "stops", { _key });
  const edge = await client.addEdgeToEdgeCollection("network", "lines", { _key: "ab", _from: "stops/a", _to: "stops/b" }, true);
  check([edge.edge._id, edge.new._to], ["lines/ab", "stops/b"], "an edge");
  await client.edgeCollection("lines").save({}, "stops/b", "stops/c");
  await fails(client.addEdgeToEdgeCollection("network", "lines", { _from: "stops/a", _to: "stops/none" }), 1202, 404);
  const far = "FOR v IN 1..9 OUTBOUND @from GRAPH 'network' RETURN v._key";
  check(await client.executeQuery(far, { from: "stops/a" }), ["b", "c"], "a traversal");
  check((await client.edgeCollection("lines").inEdges("stops/b")).length, 1, "edges of a vertex");
  await client.removeVertexFromVertexCollection("network", "stops", "stops/b");
  check(await client.getCollectionKeys("lines"), [], "edges go with their vertex");
  await client.deleteGraph("network", true);
  check([await client.hasGraph("network"), await client.hasCollection("stops")], [false, false], "dropped");
}

async function places(client) {
  await client.createCollection("places");
  const index = await client.addGeoIndex("places", ["at"], { geoJson: true });
  check([index.type, index.geoJson, index.isNewlyCreated], ["geo", true, true], "a geo index");
  const at = { FRA: [8.57, 50.03], ZRH: [8.55, 47.46], SYD: [151.18, -33.95] };
  await client.insertDocumentMany("places", Object.entries(at).map(([_key, coordinates]) => ({ _key, at: { type: "Point", coordinates } })));
  const near = "FOR p IN places LET m = GEO_DISTANCE(p.at, [8.68, 50.11]) FILTER m < 500000 SORT m RETURN p._key";
  check(await client.executeQuery(near), ["FRA", "ZRH"], "within 500 km");
  const { plan } = await client.explainQuery({ query: near });
  check(plan.nodes.some((n) => n.type === "EnumerateCollectionNode"), false, "by the index");
}

// permissions goes through the calls that users and API keys have alike; call is the client's name for each.
async function permissions(of, call) {
  const set = await of[call.setFabric]("ro");
  check([set.error, set.shop], [false, "ro"], "the level of a fabric");
  check((await of[call.getFabric]()).result, "ro", "it is set");
  check((await of[call.list]()).result.shop, "ro", "it is in the list");
  const one = await of[call.setCollection]("orders", "none");
  check(one["shop/orders"], "none", "the level of a collection");
  check((await of[call.getCollection]("orders")).result, "none", "it is set, too");
  check((await of[call.listCollections](true)).result.orders, "none", "in the list of collections");
  check((await of[call.clearCollection]("orders")).code, 202, "cleared");
  check((await of[call.clearFabric]()).code, 202, "cleared, too");
  check((await of[call.getFabric]()).result, "rw", "the default");
  check((await of.setBillingAccessLevel("ro")).billing, "ro", "bills");
  check((await of.getBillingAccessLevel()).result, { billing: "ro" }, "their level");
  check((await of.clearBillingAccessLevel()).code, 202, "cleared as well");
}

async function accounts(client, open) {
  await client.createFabric("shop", ["root"], { dcList: "" });
  const shop = open({ fabricName: "shop" });
  await shop.createCollection("orders");
  await client.apiKeys("till").createApiKey();
  const key = client.apiKeys("till", "shop");
  check((await key.getAvailableApiKey()).keyid, "till", "an API key");
  await permissions(key, { setFabric: "setDatabaseAccessLevel", getFabric: "getDatabaseAccessLevel", clearFabric: "clearDatabaseAccessLevel", list: "listAccessibleDatabases",
    setCollection: "setCollectionAccessLevel", getCollection: "getCollectionAccessLevel", clearCollection: "clearCollectionAccessLevel", listCollections: "listAccessibleCollections" });
  await key.createUpdateApikeyAttributes({ team: "blue" });
  check((await key.getApikeyAttributes()).result, { team: "blue" }, "attributes of a key");
  const user = client.user("ann", "ann@example.org");
  check((await user.createUser("long enough")).error, false, "a user");
  check((await user.setDatabaseAccessLevel("shop", "ro")).shop, "ro", "the level of a user");
  check((await user.getAllDatabases(true)).result.shop.permission, "ro", "in full");
  check((await user.setCollectionAccessLevel("shop", "orders", "none"))["shop/orders"], "none", "of a collection");
  check((await user.listAccessibleCollections("shop")).result.orders, undefined, "out of reach");
  const hers = open({ fabricName: "shop", apiKey: undefined });
  await hers.login("ann@example.org", "long enough");
  await fails(hers.insertDocument("orders", {}), 1203, 404);
  await user.clearCollectionAccessLevel("shop", "orders");
  await fails(hers.insertDocument("orders", {}), 11, 403);
  await user.createUpdateUserAttributes({ name: "Ann" });
  check((await user.createUpdateUserAttributes({ age: 12 })).result, { age: 12, name: "Ann" }, "attributes of a user");
  check((await user.deleteUserAttribute("none")).error, false, "one that is not there");
  await user.deleteUserAttribute("age");
  check((await user.getUserAttributes()).result, { name: "Ann" }, "the others");
  await user.deleteUser();
  await client.apiKeys("till").removeApiKey();
  await client.dropFabric("shop");
}

// streamApps are pipelines, here in the classic form of their language.
async function streamApps(client) {
  const text = `@App:name('Sample-Cargo-App')
    define stream srcCargoStream (weight int);
    define table destCargoTable (weight int, totalWeight long);
    @info(name='Query')
    select weight, sum(weight) as totalWeight from srcCargoStream insert into destCargoTable;`;
  check((await client.validateStreamappDefinition(text)).error, false, "a valid program");
  await fails(client.validateStreamappDefinition(text.replace("insert into", "into")), 30081, 400);
  check((await client.createStreamApp(["fra"], text)).streamApps[0].isActive, true, "deployed");
  await client.route("_api/streams/srcCargoStream/messages").post([{ value: { weight: 2 } }, { value: { weight: 5 } }]);
  const totals = "FOR d IN destCargoTable SORT d.totalWeight RETURN d.totalWeight";
  await until(async () => (await client.executeQuery(totals)).length === 2, "the rows");
  check(await client.executeQuery(totals), [2, 7], "running totals");
  const app = client.streamApp("Sample-Cargo-App");
  check((await app.activateStreamApplication(false)).streamApps[0].isActive, false, "stopped");
  check((await app.updateApplication(["fra"], text)).streamApps[0].isActive, false, "it stays stopped");
  check((await client.getAllStreamApps()).streamApps.map((a) => a.name), ["Sample-Cargo-App"], "the list");
  check((await app.retriveApplication()).streamApps[0].definition, text, "the program");
  check((await client.getSampleStreamApps()).error, false, "samples");
  check((await client.route("_api/streamapps/query/Sample-Cargo-App").post({ query: "select * from destCargoTable where weight > 2 limit 2" })).body.records, [[5, 7]], "a query of its table");
  check((await app.deleteApplication()).error, false, "dropped");
}

/** @param {import("jsc8").C8Client} client */
async function search(client) {
  await client.createCollection("books");
  await client.insertDocument("books", { _key: "a", title: "Running foxes" });
  check((await client.setSearch("books", true, "title")).result, true, "search is on");
  check((await client.getCollection("books")).searchEnabled, true, "the collection says so");
  check((await client.searchInCollection("books", "SEARCH doc.title == @t RETURN doc._key", { t: "Running foxes" })).result, ["a"], "found");
  await client.setSearch("books", false, "title");
  const made = await client.createView("shelf", { books: { fields: { title: {} } } }, [{ field: "title", asc: true }]);
  check([made.type, made.links.books.analyzers], ["search", ["identity"]], "a view");
  await client.updateViewProperties("shelf", { type: "search", links: { books: { analyzers: ["text_en"], fields: { title: {} } } } });
  check((await client.getViewProperties("shelf")).result.links.books.analyzers, ["text_en"], "its properties");
  check((await client.renameView("shelf", "rack")).result.name, "rack", "renamed");
  check([(await client.getViewInfo("rack")).result], (await client.getListOfViews()).result, "the views");
  check(await client.executeQuery("FOR d IN rack SEARCH ANALYZER(d.title == 'fox', 'text_en') RETURN d._key"), ["a"], "a stem");
  check((await client.deleteView("rack")).result, true, "dropped");
  check((await client.getListOfAnalyzers()).result[0].name, "identity", "the analyzers");
  check((await client.getAnalyzerDefinition("text_en")).type, "text", "one analyzer");
}

// A transaction is a header of all requests.
async function transactions(client, open) {
  const begun = await client.route("_api/transaction/begin").post({ collections: { write: ["numbers"] } });
  check([begun.statusCode, begun.body.result.status], [201, "running"], "begun");
  const { id } = begun.body.result;
  const inside = open({ headers: { "x-gdn-trxid": id } });
  await inside.insertDocument("numbers", { _key: "new", n: 1000 });
  const last = "FOR d IN numbers SORT d.n DESC LIMIT 1 RETURN d.n";
  check([await inside.executeQuery(last), await client.executeQuery(last)], [[1000], [150]], "inside and outside");
  check((await client.route(`_api/transaction/${id}`).put()).body.result.status, "committed", "committed");
  check(await client.executeQuery(last), [1000], "outside, too");
}

run("jsc8", async ({ port, apiKey, ca }) => {
  const config = { url: `https://localhost:${port}`, apiKey, fabricName: "_system" };
  const open = (more) => new jsc8({ ...config, agentOptions: { ca, lookup, keepAlive: false }, ...more });
  const client = open({});
  await documents(client);
  await fabrics(client);
  await keyValues(client);
  await redis(client);
  await queries(client);
  await workers(client);
  await streamApps(client);
  await graphs(client);
  await search(client);
  await places(client);
  await transactions(client, open);
  await accounts(client, open);
  const doubting = new jsc8({ ...config, agentOptions: { lookup, keepAlive: false } });
  await assert.rejects(doubting.listCollections(), /certificate|signed/i);
});
