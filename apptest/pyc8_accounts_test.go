package apptest

// pyAccounts are the requests with which pyC8, the Python client of the compatible API, manages users, API keys and their permissions.
var pyAccounts = []pyCall{
	{method: "POST", path: "//_api/user", body: `{"email":"ann@example.org","passwd":"long enough","active":true,"displayName":"ann","extra":{"foo":"bar"}}`, status: 201, want: `{"email":"ann@example.org","extra":{"foo":"bar"}}`, keep: "ann=user"},
	{method: "GET", path: "//_api/user/{ann}/database?full=False", status: 200, want: `{"result":{"_system":"rw"}}`},
	{method: "PUT", path: "//_api/user/{ann}/database/_system", body: `{"grant":"ro"}`, status: 200, want: `{"error":false,"_system":"ro"}`},
	{method: "GET", path: "//_api/user/{ann}/database/_system", status: 200, want: `{"result":"ro"}`},
	{method: "PUT", path: "//_api/user/{ann}/database/_system/collection/lasting", body: `{"grant":"none"}`, status: 200, want: `{"_system/lasting":"none"}`},
	{method: "GET", path: "//_api/user/{ann}/database/_system/collection?full=True", status: 200, want: `{"result":{"lasting":"none"}}`},
	{method: "DELETE", path: "//_api/user/{ann}/database/_system/collection/lasting", status: 202, want: `{"error":false}`},
	{method: "DELETE", path: "//_api/user/{ann}/database/_system", status: 202, want: `{"error":false}`},
	{method: "PUT", path: "//_api/user/{ann}/attributes", body: `{"foo":"bar","soo":"kon"}`, status: 200, want: `{"error":false}`},
	{method: "DELETE", path: "//_api/user/{ann}/attributes/soo", status: 202, want: `{"error":false}`},
	{method: "GET", path: "//_api/user/{ann}/attributes", status: 200, want: `{"result":{"foo":"bar"}}`},
	{method: "DELETE", path: "//_api/user/{ann}/attributes/truncate", status: 202, want: `{"error":false}`},
	{method: "GET", path: "//_api/user/nobody/database?full=False", status: 404, want: `{"errorNum":1703}`},
	{method: "DELETE", path: "//_api/user/{ann}", status: 202, want: `{"error":false}`},
	{method: "POST", path: "//_api/key", body: `{"keyid":"reader"}`, status: 201, want: `{"key":"*"}`},
	{method: "GET", path: "//_api/key/reader/database", status: 200, want: `{"result":{"_system":"rw"}}`},
	{method: "PUT", path: "//_api/key/reader/database/_system", body: `{"grant":"ro"}`, status: 200, want: `{"_system":"ro"}`},
	{method: "GET", path: "//_api/key/reader/database/_system/stream/c8globals.s?global=True", status: 200, want: `{"result":"ro"}`},
	{method: "PUT", path: "//_api/key/reader/billing", body: `{"grant":"rw"}`, status: 200, want: `{"billing":"rw"}`},
	{method: "GET", path: "//_api/key/reader/billing", status: 200, want: `{"result":{"billing":"rw"}}`},
	{method: "PUT", path: "//_api/key/reader/attributes", body: `{"foo":"bar"}`, status: 200, want: `{"result":{"foo":"bar"}}`},
	{method: "GET", path: "//_api/key/none/attributes", status: 404, want: `{"errorNum":100015}`},
	{method: "DELETE", path: "//_api/key/reader", status: 202, want: `{"error":false}`},
}
