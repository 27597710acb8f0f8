/**
 * throttled returns a function that schedules `run`. After a slow run it waits for a multiple of that time, so that showing a long queue after each
 * write costs a constant share of the time.
 */
export function throttled(run: () => void): () => void {
  let scheduled = false
  let notBefore = 0
  const measure = (): void => {
    const start = performance.now()
    scheduled = false
    run()
    notBefore = Math.max(notBefore, start) + 5 * (performance.now() - start)
  }
  return () => {
    if (scheduled) return
    scheduled = true
    const wait = notBefore - performance.now()
    if (wait > 16) setTimeout(measure, wait)
    else queueMicrotask(measure)
  }
}
