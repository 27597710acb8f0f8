import { StrictMode } from 'react'
import { createRoot } from 'react-dom/client'
import { App } from './App'
import { currentUser } from './auth'
import './style.css'

navigator.serviceWorker?.register('/sw.js').catch((error) => console.warn('The page will not load without a network.', error))

const app = await currentUser().then((user) => <App user={user} />, (error: Error) => <App user={null} signInError={error} />)
createRoot(document.getElementById('root')!).render(<StrictMode>{app}</StrictMode>)
