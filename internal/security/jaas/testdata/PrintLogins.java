package org.apache.kafka.common.security;

import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Base64;
import java.util.Map;
import java.util.TreeMap;
import javax.security.auth.login.AppConfigurationEntry;
import javax.security.auth.login.Configuration;
import java.security.URIParameter;

/**
 * Prints how Kafka and Java read JAAS texts. The arguments are a file with a text in base64 per line,
 * and a name for a temporary file. There are two lines of output for each text: the modules that
 * Kafka reads, and those that Java reads from the section S of a file.
 */
public class PrintLogins {
    public static void main(String[] arguments) throws Exception {
        Path file = Path.of(arguments[1]);
        StringBuilder output = new StringBuilder();
        for (String line : Files.readAllLines(Path.of(arguments[0]))) {
            String text = new String(Base64.getDecoder().decode(line), StandardCharsets.UTF_8);
            try {
                output.append(show(new JaasConfig("S", text).getAppConfigurationEntry("S")));
            } catch (IllegalArgumentException e) {
                output.append("error");
            }
            output.append('\n');
            Files.writeString(file, text);
            try {
                output.append(show(Configuration.getInstance("JavaLoginConfig", new URIParameter(file.toUri())).getAppConfigurationEntry("S")));
            } catch (Exception e) {
                output.append("error");
            }
            output.append('\n');
        }
        System.out.print(output);
    }

    private static String show(AppConfigurationEntry[] modules) {
        if (modules == null)
            return "none";
        StringBuilder text = new StringBuilder();
        for (AppConfigurationEntry module : modules) {
            if (module.getOptions().containsKey(null))
                return "error"; // Kafka takes a number or a sign as an option without a name
            text.append(hex(module.getLoginModuleName())).append(' ');
            for (Map.Entry<String, ?> option : new TreeMap<>(module.getOptions()).entrySet())
                text.append(hex(option.getKey())).append('=').append(hex((String) option.getValue())).append(' ');
            text.append(';');
        }
        return text.toString();
    }

    private static String hex(String text) {
        StringBuilder hex = new StringBuilder();
        for (byte b : text.getBytes(StandardCharsets.UTF_8))
            hex.append(String.format("%02x", b));
        return hex.toString();
    }
}
