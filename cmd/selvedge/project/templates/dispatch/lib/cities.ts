export const cities = {
  Berlin: { region: 'eu', longitude: 13.405, latitude: 52.52 },
  Boston: { region: 'us', longitude: -71.06, latitude: 42.36 },
}

export type City = keyof typeof cities
