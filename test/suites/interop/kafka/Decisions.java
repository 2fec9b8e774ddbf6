// Answers with Apache Kafka's authorizer, for acls.test.ts. Each input line has Kafka's codes:
//
//   new                                                          forget all bindings
//   acl TYPE NAME PATTERN PRINCIPAL HOST OPERATION PERMISSION
//   ask TYPE NAME PATTERN PRINCIPAL HOST OPERATION PERMISSION    prints whether it is allowed

import java.io.*;
import java.net.InetAddress;
import java.util.*;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.metrics.Metrics;
import org.apache.kafka.common.metrics.internals.PluginMetricsImpl;
import org.apache.kafka.common.network.*;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.requests.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.common.utils.internals.SecurityUtils;
import org.apache.kafka.metadata.authorizer.*;
import org.apache.kafka.server.authorizer.*;

public class Decisions {
  public static void main(String[] args) throws Exception {
    var authorizer = new StandardAuthorizer();
    authorizer.configure(Map.of());
    authorizer.withPluginMetrics(new PluginMetricsImpl(new Metrics(), Map.of()));
    authorizer.completeInitialLoad();
    var input = new BufferedReader(new InputStreamReader(System.in));
    var output = new StringBuilder();
    for (String line; (line = input.readLine()) != null; ) {
      String[] words = line.split(" ");
      if (words[0].equals("new")) {
        authorizer.loadSnapshot(Map.of());
        continue;
      }
      var type = ResourceType.fromCode(Byte.parseByte(words[1]));
      var pattern = PatternType.fromCode(Byte.parseByte(words[3]));
      var operation = AclOperation.fromCode(Byte.parseByte(words[6]));
      var permission = AclPermissionType.fromCode(Byte.parseByte(words[7]));
      if (words[0].equals("acl")) {
        var acl = new StandardAcl(type, words[2], pattern, words[4], words[5], operation, permission);
        authorizer.addAcl(Uuid.randomUuid(), acl);
        continue;
      }
      var context = new RequestContext(
          new RequestHeader(ApiKeys.METADATA, (short) 12, "", 0), "", InetAddress.getByName(words[5]),
          SecurityUtils.parseKafkaPrincipal(words[4]), new ListenerName("SSL"), SecurityProtocol.SSL,
          ClientInformation.EMPTY, false);
      var action = new Action(operation, new ResourcePattern(type, words[2], pattern), 1, false, false);
      output.append(authorizer.authorize(context, List.of(action)).get(0)).append('\n');
    }
    System.out.print(output);
  }
}
