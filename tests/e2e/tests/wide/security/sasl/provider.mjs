// An identity provider on loopback. Prints its ports for HTTP and HTTPS, and ends with its standard input.
//
// GET /keys, and POST /token for a client's credentials. PUT /sign takes {header, claims}, and makes a key for a new `kid`.

import { constants, generateKeyPairSync, sign } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import http from 'node:http'
import https from 'node:https'
import { text } from 'node:stream/consumers'

const [keystore, secret, seconds] = process.argv.slice(2)
const keys = new Map()

function token({ header: changes, claims }) {
  const header = { alg: 'RS256', kid: 'first', ...changes }
  const [family, bits] = [header.alg.slice(0, 2), Number(header.alg.slice(2))]
  if (!keys.has(header.kid)) {
    const type = { ES: 'ec', Ed: 'ed25519' }[family] ?? 'rsa'
    keys.set(header.kid, generateKeyPairSync(type, { modulusLength: 2048, namedCurve: `P-${bits}` }))
  }
  const iat = Math.floor(Date.now() / 1000)
  const body = { iss: 'provider', aud: 'ottla', scope: 'kafka', sub: 'alice', iat, exp: iat + Number(seconds), ...claims }
  const signed = [header, body].map(part => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.')
  const padding = family === 'PS' ? { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: bits / 8 } : {}
  const key = { key: keys.get(header.kid).privateKey, dsaEncoding: 'ieee-p1363', ...padding }
  return `${signed}.${sign(bits ? `sha${bits}` : null, Buffer.from(signed), key).toString('base64url')}`
}

async function serve(request, response) {
  const body = await text(request)
  const [sub, given] = atob(request.headers.authorization?.split(' ')[1] ?? '').split(':')
  response.setHeader('content-type', 'application/json')
  if (request.url === '/keys') {
    response.end(JSON.stringify({ keys: [...keys].map(([kid, key]) => ({ kid, ...key.publicKey.export({ format: 'jwk' }) })) }))
  } else if (request.url === '/sign') {
    response.end(token(JSON.parse(body)))
  } else if (given === secret && new URLSearchParams(body).get('grant_type') === 'client_credentials') {
    response.end(JSON.stringify({ token_type: 'Bearer', access_token: token({ claims: { sub } }) }))
  } else {
    response.writeHead(401).end()
  }
}

token({})
const pem = readFileSync(keystore)
for (const server of [http.createServer(serve), https.createServer({ key: pem, cert: pem }, serve)]) {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  process.stdout.write(`${server.address().port}\n`)
}
process.stdin.resume().on('end', () => process.exit())
