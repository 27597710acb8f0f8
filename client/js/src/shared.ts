// The values that the entry point `/offline` takes from the main one. The bundle would repeat this import for each module that had its own.

export { internals, Selvedge, SelvedgeError } from './index.js'
