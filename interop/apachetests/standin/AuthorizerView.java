package standin;

import java.io.IOException;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.message.CreateAclsRequestData;
import org.apache.kafka.common.message.CreateAclsResponseData;
import org.apache.kafka.common.message.DeleteAclsRequestData;
import org.apache.kafka.common.message.DeleteAclsResponseData;
import org.apache.kafka.common.message.DescribeAclsResponseData;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.CreateAclsRequest;
import org.apache.kafka.common.requests.DeleteAclsRequest;
import org.apache.kafka.common.requests.DeleteAclsResponse;
import org.apache.kafka.common.requests.DescribeAclsRequest;
import org.apache.kafka.common.requests.DescribeAclsResponse;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;

/** The {@link View} of a broker's Authorizer, from the requests for ACLs. */
record AuthorizerView(Broker broker) {
  private static final int VERSION = 3;

  public List<AclBinding> acls(AclBindingFilter filter) throws IOException {
    DescribeAclsResponseData answer =
        broker.probe().ask(new DescribeAclsRequest.Builder(filter).build().data(), VERSION);
    return DescribeAclsResponse.aclBindings(answer.resources());
  }

  public List<CompletableFuture<AclCreateResult>> createAcls(Object context, List<AclBinding> acls)
      throws IOException {
    var creations = acls.stream().map(CreateAclsRequest::aclCreation).toList();
    CreateAclsResponseData answer =
        broker.probe().ask(new CreateAclsRequestData().setCreations(creations), VERSION);
    return answer.results().stream()
        .map(result -> new AclCreateResult(Errors.forCode(result.errorCode()).exception()))
        .map(CompletableFuture::completedFuture)
        .toList();
  }

  public List<CompletableFuture<AclDeleteResult>> deleteAcls(
      Object context, List<AclBindingFilter> filters) throws IOException {
    var deletions = filters.stream().map(DeleteAclsRequest::deleteAclsFilter).toList();
    DeleteAclsResponseData answer =
        broker.probe().ask(new DeleteAclsRequestData().setFilters(deletions), VERSION);
    return answer.filterResults().stream()
        .map(AuthorizerView::deleted)
        .map(CompletableFuture::completedFuture)
        .toList();
  }

  private static AclDeleteResult deleted(DeleteAclsResponseData.DeleteAclsFilterResult result) {
    if (result.errorCode() != 0) {
      return new AclDeleteResult(Errors.forCode(result.errorCode()).exception());
    }
    return new AclDeleteResult(
        result.matchingAcls().stream()
            .map(DeleteAclsResponse::aclBinding)
            .map(AclDeleteResult.AclBindingDeleteResult::new)
            .toList());
  }
}
