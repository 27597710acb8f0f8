export interface Position { longitude: number; latitude: number }
export interface Courier { name: string; position: [number, number] }

const sideKm = 10
const kmPerDegree = 111.2
const arrows: Record<string, [number, number] | undefined> = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] }

/** createMap shows a square around a centre, reports where the user moves, and returns the function that draws couriers. */
export function createMap(map: HTMLElement, centre: Position, report: (position: Position) => void) {
  const height = sideKm / kmPerDegree
  const width = height / Math.cos(centre.latitude * Math.PI / 180)
  let own = [0.5, 0.5] // fractions of the map, from its top left corner

  function moveTo(x: number, y: number) {
    own = [x, y].map((fraction) => Math.min(1, Math.max(0, fraction)))
    report({ longitude: centre.longitude + (own[0] - 0.5) * width, latitude: centre.latitude - (own[1] - 0.5) * height })
  }
  map.onclick = (event) => {
    const box = map.getBoundingClientRect()
    moveTo((event.clientX - box.left) / box.width, (event.clientY - box.top) / box.height)
  }
  map.onkeydown = (event) => {
    const step = arrows[event.key]
    if (!step) return
    event.preventDefault()
    moveTo(own[0] + step[0] / sideKm, own[1] + step[1] / sideKm)
  }

  return (couriers: Courier[]) => map.replaceChildren(...couriers.map(({ name, position: [longitude, latitude] }) => {
    const marker = document.createElement('span')
    marker.textContent = name
    marker.style.left = `${(50 + 100 * (longitude - centre.longitude) / width).toFixed(1)}%`
    marker.style.top = `${(50 - 100 * (latitude - centre.latitude) / height).toFixed(1)}%`
    return marker
  }))
}
