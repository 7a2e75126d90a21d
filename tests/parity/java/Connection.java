import com.fasterxml.jackson.databind.JsonNode;
import java.io.DataInputStream;
import java.io.EOFException;
import java.io.IOException;
import java.net.InetAddress;
import java.net.Socket;
import java.net.SocketException;
import java.nio.ByteBuffer;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.RequestUtils;
import org.apache.kafka.common.requests.ResponseHeader;

/** A connection to a node on this machine. It is opened by the first request, and again after the node has closed it. */
final class Connection implements AutoCloseable {
    static final JsonNode CLOSED = Yaml.of("closed");
    private static final int TIMEOUT_MS = 60_000;

    private final int port;
    /** The loopback address of this end. */
    private final String from;
    private Socket socket;
    private int correlationId;
    /** The codec of the last request. */
    private Codec codec;

    Connection(int port, String from) {
        this.port = port;
        this.from = from;
    }

    /** Sends a request whose header has {@code claimedVersion}. */
    void send(Codec codec, short claimedVersion, ApiMessage request) throws IOException {
        if (socket == null) {
            socket = new Socket("127.0.0.1", port, InetAddress.getByName(from), 0);
            socket.setSoTimeout(TIMEOUT_MS);
            socket.setTcpNoDelay(true);
        }
        this.codec = codec;
        var header = new RequestHeader(codec.api(), claimedVersion, "parity", ++correlationId);
        ByteBuffer frame = RequestUtils.serialize(header.data(), header.headerVersion(), request, codec.version());
        socket.getOutputStream().write(ByteBuffer.allocate(4 + frame.limit()).putInt(frame.limit()).put(frame).array());
    }

    /** Returns the response to the last request, or {@link #CLOSED}. */
    JsonNode receive() throws IOException, ReflectiveOperationException {
        ByteBuffer frame;
        try {
            var input = new DataInputStream(socket.getInputStream());
            frame = ByteBuffer.wrap(input.readNBytes(input.readInt()));
        } catch (EOFException | SocketException closed) {
            close();
            return CLOSED;
        }
        int answered = ResponseHeader.parse(frame, codec.api().responseHeaderVersion(codec.version())).correlationId();
        if (answered != correlationId) {
            throw new IOException("response " + answered + " to request " + correlationId);
        }
        return codec.response(frame);
    }

    @Override
    public void close() throws IOException {
        if (socket != null) {
            socket.close();
            socket = null;
        }
    }
}
