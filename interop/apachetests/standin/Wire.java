package standin;

import java.io.Closeable;
import java.io.DataInputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.ByteBuffer;
import org.apache.kafka.common.message.SaslAuthenticateRequestData;
import org.apache.kafka.common.message.SaslAuthenticateResponseData;
import org.apache.kafka.common.message.SaslHandshakeRequestData;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.RequestUtils;

/** A connection to a broker, for one request at a time. */
final class Wire implements Closeable {
  static final String PASSWORD = "only-for-tests";

  final Socket socket;

  /** Connects, and logs in with PLAIN unless the user is null. */
  Wire(int port, String user) throws IOException {
    socket = new Socket("127.0.0.1", port);
    socket.setTcpNoDelay(true);
    if (user == null) {
      return;
    }
    ask(new SaslHandshakeRequestData().setMechanism("PLAIN"), 1);
    byte[] token = ("\0" + user + "\0" + PASSWORD).getBytes();
    SaslAuthenticateResponseData answer =
        ask(new SaslAuthenticateRequestData().setAuthBytes(token), 1);
    if (answer.errorCode() != 0) {
      throw new IOException("cannot log in as " + user);
    }
  }

  @SuppressWarnings("unchecked") // the request decides the type of the response
  <T extends ApiMessage> T ask(ApiMessage request, int version) throws IOException {
    var header = new RequestHeader(ApiKeys.forId(request.apiKey()), (short) version, "probe", 1);
    ByteBuffer body =
        RequestUtils.serialize(header.data(), header.headerVersion(), request, (short) version);
    ByteBuffer frame = ByteBuffer.allocate(Integer.BYTES + body.remaining());
    socket.getOutputStream().write(frame.putInt(body.remaining()).put(body).array());
    DataInputStream in = new DataInputStream(socket.getInputStream());
    ByteBuffer response = ByteBuffer.wrap(in.readNBytes(in.readInt()));
    return (T) AbstractResponse.parseResponse(response, header).data();
  }

  @Override
  public void close() throws IOException {
    socket.close();
  }
}
