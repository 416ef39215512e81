- match: { prefix: "/", headers: [ { name: x-closed, present_match: true } ] }
  direct_response: { status: 500 }
- match: { prefix: "/", headers: [ { name: x-moved, present_match: true } ] }
  redirect: { path_redirect: /login, response_code: FOUND }
- match: { prefix: "/", headers: [ { name: x-cluster, present_match: true } ] }
  route: { cluster_header: x-cluster, cluster_not_found_response_code: INTERNAL_SERVER_ERROR }
