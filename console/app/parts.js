// The modules of this folder that pages import and the frame does not. The server bundles them (bundle.go), so that a page
// gets them with one request.

import './asked.js'
import './chart.js'
import './chartdata.js'
import './charts.js'
import './editor.js'
import './formula.js'
import './history.js'
import './json.js'
import './jsonview.js'
import './light.js'
import './livequery.js'
import './map.js'
import './rights.js'
import './subscriptions.js'
import './table.js'
import './views.js'
