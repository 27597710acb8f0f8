package openapi

// pipelineOperations are the operations on pipelines, which are programs in
// streaming SQL. The /streamapps paths serve the same pipelines to clients written for another service's API.
// A fault is the record of a message or row that a pipeline could not handle.
var pipelineOperations = []Operation{
	{Method: "GET", Path: "/pipelines", ID: "listPipelines", Summary: "Lists pipelines.", Replies: `200 {...Ok, result: [Pipeline]}`},
	{Method: "PUT", Path: "/pipelines/{name}", ID: "deployPipeline", Summary: "Deploys a program, and creates the streams and collections that it names if they are missing. An existing pipeline continues from its position. With active=false it is stopped, and its messages wait. text is required unless active is the whole body, which stops or resumes the stored program. locations limits where it runs. Unchanged queries keep their windows and totals; restart=false refuses the program if other queries would lose theirs.", Body: `{text?: string, active?: boolean, locations?: [string], restart?: boolean}`, Replies: `200 {...Ok, result: Pipeline}`},
	{Method: "PUT", Path: "/pipelines/{name}/locations", ID: "movePipeline", Summary: "Sets the locations that run a pipeline; an empty list means all. Its position and state move with it.", Body: `{locations: [string]}`, Replies: `200 {...Ok, result: Pipeline}`},
	{Method: "GET", Path: "/pipelines/{name}", ID: "getPipeline", Summary: "Shows a pipeline with its program and its progress.", Replies: `200 {...Ok, result: Pipeline}`},
	{Method: "DELETE", Path: "/pipelines/{name}", ID: "dropPipeline", Summary: "Removes a pipeline. Its output stays.", Replies: `200 Done`},
	{Method: "POST", Path: "/pipelines/{name}/faults/retry", ID: "retryPipelineFaults", Summary: "Retries the oldest faults that no location has retried, each once: it queues the requests and saved queries of sinks again, and skips other faults. If the result has until, more remain: repeat the request with it. Faults before the time since are skipped for good.", Body: `{since?: string, until?: string}`, Replies: `200 {...Ok, result: FaultRetry}`},
	{Method: "GET", Path: "/pipelines/{name}/deliveries", ID: "listPipelineDeliveries", Summary: "Lists the last 50 attempts of this location to send a request of the pipeline, the newest first.", Replies: `200 {...Ok, result: [RequestDelivery]}`},
	{Method: "POST", Path: "/pipelines/try", ID: "tryPipeline", Summary: "Runs a program over the given messages and returns its output, without writing anything. Time then advances until its windows close. Without messages the program is only checked. documents has test documents by collection, which joins find before those of the fabric.", Body: `{text: string, messages?: [Publication], documents?: {...}}`, Replies: `200 {...Ok, result: PipelineTrial}`},
	{Method: "GET", Path: "/streamapps", ID: "listStreamApps", Summary: "Lists pipelines in the format of the compatible API.", Replies: `200 StreamApps`},
	{Method: "POST", Path: "/streamapps", ID: "createStreamApp", Summary: "Deploys a program under its @App:name. regions lists the locations that may run it.", Body: `{definition: string, regions?: [string], isActive?: boolean, name?: string}`, Replies: `200 StreamApps`},
	{Method: "POST", Path: "/streamapps/validate", ID: "checkStreamApp", Summary: "Checks a program.", Body: `{definition: string, regions?: [string], isActive?: boolean, name?: string}`, Replies: `200 Ok`},
	{Method: "GET", Path: "/streamapps/samples", ID: "listStreamAppSamples", Summary: "Returns an empty list. The guide about pipelines has examples.", Replies: `200 {...Ok, streamAppSample: [any]}`},
	{Method: "GET", Path: "/streamapps/{name}", ID: "getStreamApp", Summary: "Shows a pipeline in the format of the compatible API.", Replies: `200 StreamApps`},
	{Method: "PUT", Path: "/streamapps/{name}", ID: "updateStreamApp", Summary: "Replaces the program of a pipeline. It keeps its regions and isActive unless the body has them.", Body: `{definition: string, regions?: [string], isActive?: boolean, name?: string}`, Replies: `200 StreamApps`},
	{Method: "PATCH", Path: "/streamapps/{name}/active", ID: "activateStreamApp", Summary: "Stops or resumes a pipeline.", Query: `active?: boolean`, Replies: `200 StreamApps`},
	{Method: "POST", Path: "/streamapps/query/{name}", ID: "askStreamApp", Summary: "Reads a table of a pipeline: SELECT ... FROM table WHERE ... ORDER BY ... LIMIT ... Each record is an array of the columns.", Body: `{query: string}`, Replies: `200 {...Ok, records: [[any]]}`},
	{Method: "DELETE", Path: "/streamapps/{name}", ID: "dropStreamApp", Summary: "Removes a pipeline.", Replies: `200 Done`},
}
