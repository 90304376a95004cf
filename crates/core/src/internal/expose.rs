//! The macro by which a crate's `internal` module offers methods to our other crates.

/// Defines a trait whose methods call the crate-private methods of the same names.
///
/// Rust has no visibility for a workspace. With this, a method stays beside the state that it uses,
/// with its documentation, and another crate can call it only by importing the trait from
/// `internal`. Declare an `async` method as returning `impl Future`.
#[doc(hidden)]
#[macro_export]
macro_rules! expose {
    (
        pub trait $name:ident $(<$($parameter:ident),+>)? for $owner:ty
        $(where [$($bounds:tt)+])?
        {$(
            $(#[$attribute:meta])*
            fn $method:ident $(<$($generic:tt $(: $bound:path)?),+>)? ($($inputs:tt)*)
            $(-> $output:ty)?;
        )+}
    ) => {
        pub trait $name $(<$($parameter),+>)? $(where $($bounds)+)? {$(
            $(#[$attribute])*
            fn $method $(<$($generic $(: $bound)?),+>)? ($($inputs)*) $(-> $output)?;
        )+}

        impl $(<$($parameter),+>)? $name $(<$($parameter),+>)? for $owner $(where $($bounds)+)? {$(
            #[inline(always)]
            fn $method $(<$($generic $(: $bound)?),+>)? ($($inputs)*) $(-> $output)? {
                // If the private method is renamed, this makes the call ambiguous. It would
                // otherwise compile, and recurse forever.
                #[allow(dead_code)]
                trait PrivateMethodIsMissing {
                    fn $method() {}
                }
                impl<Any: ?Sized> PrivateMethodIsMissing for Any {}

                $crate::expose!(@call $method $($inputs)*)
            }
        )+}
    };
    (@call $method:ident &$($lifetime:lifetime)? mut $($inputs:tt)+) => {
        $crate::expose!(@call $method $($inputs)+)
    };
    (@call $method:ident $(&$($lifetime:lifetime)?)? $($input:ident $(: $kind:ty)?),* $(,)?) => {
        Self::$method($($input),*)
    };
}
