// Peers in one JVM, joined by radios that are written in Kotlin.

import java.util.concurrent.Executors
import kotlin.random.Random
import kotlinx.coroutines.*
import uniffi.peerglass.*

const val LIMIT = 180
const val LINK = 7L
const val MESSAGES = 100

/** Two radios that have a link while both run. It loses this fraction of the packets. */
class Air(private val loss: Double) {
    val radios = List(2) { End(it) }
    private val events = arrayOfNulls<RadioEvents>(2)
    private val random = Random(1)
    private val courier = Executors.newSingleThreadExecutor { Thread(it).apply { isDaemon = true } }

    /** Violations of the radio's contract. An exception would only end the link. */
    val faults = mutableListOf<String>()
    var writes = 0
    var lost = 0

    inner class End(private val side: Int) : Radio {
        val isRunning get() = synchronized(this@Air) { events[side] != null }

        override fun start(events: RadioEvents): Unit = synchronized(this@Air) {
            if (isRunning) faults += "started twice"
            this@Air.events[side] = events
            val other = this@Air.events[1 - side] ?: return
            events.linkUp(LINK, Role.CENTRAL, LIMIT)
            other.linkUp(LINK, Role.PERIPHERAL, LIMIT)
        }

        override fun stop(): Unit = synchronized(this@Air) {
            if (!isRunning) faults += "stopped twice"
            events[side] = null
            events[1 - side]?.linkDown(LINK)
        }

        /** Like Android, takes one write at a time and reports its completion on another thread. */
        override fun write(link: Long, packet: ByteArray): Boolean = synchronized(this@Air) {
            if (!isRunning) faults += "a write while stopped"
            if (link != LINK || packet.size > LIMIT) faults += "${packet.size} bytes on link $link"
            val (own, other) = events[side] to events[1 - side]
            val isLost = random.nextDouble() < loss
            writes++
            if (isLost) lost++
            courier.execute {
                if (!isLost) other?.received(LINK, packet)
                own?.ready(LINK)
            }
            false
        }

        override fun disconnect(link: Long): Unit = synchronized(this@Air) {
            faults += "disconnected"
        }
    }
}

inline fun <reified E : Exception> fails(text: String, call: () -> Unit) {
    val error = runCatching(call).exceptionOrNull()
    check(error is E && text in error.message!!) { "expected \"$text\", got $error" }
}

suspend fun Net.next(): Item? {
    while (readable()) return tryNext() ?: continue
    return null
}

suspend fun Net.nextMessage(): Item.Message {
    while (true) return next()!! as? Item.Message ?: continue
}

suspend fun eachMessageArrivesOnce(folder: String) = coroutineScope {
    val air = Air(loss = 0.2)
    val alice = Net.open("$folder/lossy-a.db", air.radios[0])
    val bob = Net.open("$folder/lossy-b.db", air.radios[1])
    val to = alice.add(bob.card())
    bob.add(alice.card())
    val received = mutableListOf<String>()
    val allReceived = Job()
    val receiver = launch {
        while (true) {
            val message = (bob.next() ?: break) as? Item.Message ?: continue
            check(message.sender == alice.key())
            received += message.body.decodeToString()
            message.receipt.accept()
            if (received.size == MESSAGES) allReceived.complete()
        }
    }
    val texts = List(MESSAGES) { "message $it" }
    val sent = texts.take(MESSAGES / 2).map { alice.send(to, it.encodeToByteArray()) }
    sent.first().delivered()

    // Each side is suspended with messages in flight or waiting.
    bob.suspend()
    alice.suspend()
    check(air.radios.none { it.isRunning })
    val queued = texts.drop(MESSAGES / 2).map { alice.send(to, it.encodeToByteArray()) }
    alice.resume()
    bob.resume()
    (sent + queued).forEach { it.delivered() }
    allReceived.join()

    alice.shutdown()
    bob.shutdown()
    receiver.join()
    check(received.sorted() == texts.sorted()) { "received $received" }
    check(air.faults.isEmpty() && air.radios.none { it.isRunning }) { air.faults }
    check(air.lost > 0)
    println("$MESSAGES messages took ${air.writes} writes, of which ${air.lost} were lost")
}

suspend fun theManualRuns(folder: String) {
    val air = Air(loss = 0.0)
    example(folder, air.radios[0], air.radios[1])
    check(air.faults.isEmpty()) { air.faults }
}

suspend fun aMessageComesAgainUntilItIsAccepted(folder: String) {
    val air = Air(loss = 0.0)
    val alice = Net.open("$folder/again-a.db", air.radios[0], """{"name": "alice"}""")
    var bob = Net.open("$folder/again-b.db", air.radios[1])
    val to = alice.add(bob.card())
    val sent = alice.send(to, ByteArray(3000) { it.toByte() }, topic = "bytes")
    // A wait whose result is discarded, as by a cancellation, takes nothing.
    repeat(2) { check(bob.readable()) }
    val stranger = bob.tryNext() as Item.Stranger
    check(bob.add(stranger.card) == alice.key() && stranger.name == "alice")
    sent.delivered()
    check(!bob.nextMessage().isRedelivered)
    bob.shutdown()
    check(bob.next() == null)
    fails<NetException.Stopped>("stopped") { bob.resume() }

    bob = Net.open("$folder/again-b.db", air.radios[1])
    val message = bob.nextMessage()
    check(bob.key() == to && message.isRedelivered && message.id == sent.id())
    check(message.topic == "bytes" && message.body.contentEquals(ByteArray(3000) { it.toByte() }))
    check(bob.contacts().map { it.name } == listOf("alice"))
    bob.remove(alice.key())
    check(bob.contacts().isEmpty())
    listOf(alice, bob).forEach { it.shutdown() }
}

suspend fun otherTransportsComeFromSettings(folder: String) = coroutineScope {
    val listen = """{"carriers": ["websocket"], "websocket": {"listen": "127.0.0.1:0"}}"""
    val server = Net.open("$folder/server.db", null, listen)
    val phone = Net.open("$folder/phone.db", Air(0.0).radios[0], """{"carriers": ["websocket"]}""")
    server.add(phone.card())
    phone.suspend()
    val to = phone.connect(server.card(), timeoutMs = 60_000u)
    check(phone.broadcast("news", byteArrayOf(1)) == 1u)
    check((server.next() as Item.Broadcast).topic == "news")
    launch { (server.next() as Item.Request).responder.refuse("closed today") }
    fails<NetException.Refused>("closed today") {
        phone.request(to, "order", byteArrayOf(), timeoutMs = 60_000u)
    }
    listOf(phone, server).forEach { it.shutdown() }
}

suspend fun errorsNameTheirCause(folder: String) {
    val file = "$folder/errors.db"
    val radio = Air(loss = 0.0).radios[0]
    var isAllowed = false
    val guarded = object : Radio by radio {
        override fun start(events: RadioEvents) =
            if (isAllowed) radio.start(events) else throw SecurityException("no permission")
    }
    fails<NetException.Unavailable>("no permission") { Net.open(file, guarded) }
    fails<NetException.InvalidArgument>("nmae") { Net.open(file, radio, """{"nmae": "a"}""") }
    val anonymous = """{"mode": "anonymous"}"""
    fails<NetException.Unavailable>("ble") { Net.open("$folder/anonymous.db", radio, anonymous) }
    check(!radio.isRunning)

    isAllowed = true
    val net = Net.open(file, guarded)
    fails<NetException.Unavailable>("errors.") { Net.open(file, Air(0.0).radios[0]) }
    fails<NetException.InvalidArgument>("card") { net.add("nonsense") }
    fails<NetException.InvalidArgument>("key") { net.send("nonsense", byteArrayOf()) }
    fails<NetException.NotSent>("no contact") { net.send("A".repeat(43), byteArrayOf()) }
    fails<NetException.InvalidArgument>("no pin") { net.forget(net.key()) }
    net.suspend()
    isAllowed = false
    fails<NetException.Unavailable>("no permission") { net.resume() }
    isAllowed = true
    net.resume()
    check(radio.isRunning)

    // Releasing the object stops the peer too.
    net.close()
    while (radio.isRunning) yield()
}

fun main(arguments: Array<String>) = runBlocking {
    val cases = listOf(
        ::errorsNameTheirCause,
        ::otherTransportsComeFromSettings,
        ::theManualRuns,
        ::aMessageComesAgainUntilItIsAccepted,
        ::eachMessageArrivesOnce,
    )
    for (case in cases) {
        val start = System.nanoTime()
        withTimeout(600_000) { case(arguments[0]) }
        println("${case.name}: ${(System.nanoTime() - start) / 1_000_000} ms")
    }
    println("all cases passed")
}
