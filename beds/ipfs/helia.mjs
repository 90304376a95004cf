// helia.mjs ADDRESS CID OUT OWN: fetches CID from ADDRESS into OUT. Then it adds the file OWN, prints
// its CID and its own address, and serves until it is ended.
import fs from 'node:fs'
import { noise } from '@chainsafe/libp2p-noise'
import { yamux } from '@chainsafe/libp2p-yamux'
import { withBitswap } from '@helia/bitswap'
import { withLibp2pLight } from '@helia/libp2p'
import { unixfs } from '@helia/unixfs'
import { identify } from '@libp2p/identify'
import { ping } from '@libp2p/ping'
import { tcp } from '@libp2p/tcp'
import { multiaddr } from '@multiformats/multiaddr'
import { createHeliaLight } from 'helia'
import { CID } from 'multiformats/cid'

const [address, cid, out, own] = process.argv.slice(2)
const helia = withBitswap(withLibp2pLight(createHeliaLight(), {
  addresses: { listen: ['/ip4/127.0.0.1/tcp/0'] },
  transports: [tcp()],
  connectionEncrypters: [noise()],
  streamMuxers: [yamux()],
  services: { identify: identify(), ping: ping() }
}))
await helia.start()
await helia.libp2p.dial(multiaddr(address))
await fs.promises.writeFile(out, unixfs(helia).cat(CID.parse(cid)))
const added = await unixfs(helia).addByteStream(fs.createReadStream(own))
console.log(`${added} ${helia.libp2p.getMultiaddrs()[0]}`)
